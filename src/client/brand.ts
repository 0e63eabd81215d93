/** Makes `instanceof` hold between copies of the client. Next.js, for example, bundles one for each layer. */

/** `name` is explicit, because minifiers rename classes. Subclasses without a brand keep the ordinary check. */
export function brand(type: abstract new (...parameters: never[]) => Error, name: string): void {
  const mark = Symbol.for(`holdfast.${name}`);
  Object.defineProperty(type.prototype, mark, { value: true });
  Object.defineProperty(type, Symbol.hasInstance, {
    value(this: unknown, value: unknown): boolean {
      return this === type ? mark in Object(value) : Function.prototype[Symbol.hasInstance].call(this, value);
    },
  });
}
