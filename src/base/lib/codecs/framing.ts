// Recognises the frame of a schema registry's serializers: a zero byte, and the id of a schema in four bytes.

/** The length of the frame. */
export const FRAME_BYTES = 5;

/** Whether a key or a value begins like a frame. No schema has the id 0, which small numbers begin with. */
export const isFramed = (bytes: Uint8Array): boolean =>
  bytes.length >= FRAME_BYTES &&
  bytes[0] === 0 &&
  (bytes[4] !== 0 || bytes[3] !== 0 || bytes[2] !== 0 || bytes[1] !== 0);
