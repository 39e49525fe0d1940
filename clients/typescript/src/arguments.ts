/** Run-time checks of arguments. Types do not protect JavaScript callers, or options that are held in a variable. */
import { invalidArgument } from "./errors.js";

/** Returns `options` if it is an object that has only the given names. `what` names the call in the error. */
export function only<Options extends object>(what: string, options: Options, names: readonly string[]): Options {
  const type = Object.prototype.toString.call(options).slice("[object ".length, -1);
  if (type !== "Object") throw invalidArgument(`${what}: expected an object with ${names.join(", ")}, not ${type}`);
  for (const name of Object.keys(options)) {
    if (!names.includes(name)) throw invalidArgument(`${what}: unknown option "${name}"; use ${names.join(", ")}`);
  }
  return options;
}

/** Returns the value of an optional flag. A text such as "false" would otherwise count as true. */
export function flag(name: string, value: unknown = false): boolean {
  if (typeof value === "boolean") return value;
  throw invalidArgument(`${name}: expected true or false, not ${typeof value}`);
}

export function callable(name: string, value: unknown): void {
  if (typeof value !== "function") throw invalidArgument(`${name}: expected a function, not ${typeof value}`);
}

/** Returns `value` unless it is missing. The codec would otherwise send the field's default, such as an empty value. */
export function required<Value>(name: string, value: Value): Value {
  if (value === undefined || value === null) throw invalidArgument(`${name}: there is none`);
  return value;
}
