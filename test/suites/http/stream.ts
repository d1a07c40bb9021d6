// Test helpers that read streamed HTTP replies.

/** Reads a streamed HTTP reply until the received text satisfies the caller's condition, then closes the stream. */
export async function readUntil(
  response: Response,
  isEnough: (text: string) => boolean,
): Promise<string> {
  const reader = (response.body as ReadableStream<Uint8Array>).getReader();
  const decoder = new TextDecoder();
  let text = "";
  while (!isEnough(text)) {
    const { done, value } = await reader.read();
    if (done) return text;
    text += decoder.decode(value, { stream: true });
  }
  await reader.cancel();
  return text;
}
