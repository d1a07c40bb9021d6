// Starts requests before their answers are needed, so that a reader of many objects does not wait for each in turn.

/** How much may be started and not yet taken. One item is always allowed. */
export interface Window<Item> {
  readonly count: number;
  readonly bytes?: number;
  readonly bytesOf?: (item: Item) => number;
}

/**
 * Yields each item with its started work, in order. The window grows by one with each item taken, so a reader that stops early
 * wastes little. Work that is never taken may fail unnoticed.
 */
export function* ahead<Item, Value>(
  items: Iterable<Item>,
  { count, bytes = Infinity, bytesOf = () => 0 }: Window<Item>,
  start: (item: Item) => Promise<Value>,
): Generator<readonly [Item, Promise<Value>], void> {
  const started: (readonly [Item, Promise<Value>])[] = [];
  let heldBytes = 0;
  let width = 1;
  function* takeWhile(isFull: () => boolean): Generator<readonly [Item, Promise<Value>], void> {
    for (let oldest = started[0]; oldest !== undefined && isFull(); oldest = started[0]) {
      started.shift();
      yield oldest;
      heldBytes -= bytesOf(oldest[0]);
      width = Math.min(count, width + 1);
    }
  }
  for (const item of items) {
    heldBytes += bytesOf(item);
    yield* takeWhile(() => heldBytes > bytes);
    const work = start(item);
    work.catch(() => undefined);
    started.push([item, work]);
    yield* takeWhile(() => started.length >= width);
  }
  yield* started;
}
