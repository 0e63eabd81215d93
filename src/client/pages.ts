/** Creates a result that yields the first item when awaited, and all items when iterated. */

export function alsoIterable<T, I>(
  first: Promise<T>,
  iterate: (first: Promise<T>) => AsyncGenerator<I, void>,
): Promise<T> & AsyncIterable<I> {
  return Object.assign(first, { [Symbol.asyncIterator]: () => iterate(first) });
}
