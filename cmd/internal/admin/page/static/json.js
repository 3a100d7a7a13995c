// JSON whose whole numbers keep every digit. JavaScript's own numbers are exact only up to 2^53.

const wholeNumber = /^-?[1-9]\d*$/;

/** Returns the number that a text spells. A large whole one is an object: it prints and encodes as
 * that text, and is rounded only in arithmetic. A BigInt would throw there instead.
 * @param {string} text @returns {number} */
export function parseNumber(text) {
  const rounded = Number(text);
  if (Number.isSafeInteger(rounded) || !wholeNumber.test(text)) return rounded;
  // Preact renders a String object as text, and ignores other objects.
  return /** @type {any} */ (Object.assign(new String(text), { valueOf: () => rounded, toJSON: () => /** @type {any} */ (JSON).rawJSON(text) }));
}

/** Reports whether a value is a number, small or large.
 * @param {unknown} value */
export const isNumber = (value) => typeof value === "number" || value instanceof String;

/** @param {string} _ @param {unknown} value @param {{ source: string }} [context] */
const keepDigits = (_, value, context) => (typeof value === "number" && context ? parseNumber(context.source) : value);

/** Replaces JSON.parse. JSON.stringify reverses it.
 * @param {string} text @returns {any} */
export const parseJSON = (text) => JSON.parse(text, /\d{16}/.test(text) ? keepDigits : undefined); // a reviver is slow

/** Returns the value of a text that a user has typed, or undefined if it is no JSON.
 * @param {string} text */
export function valueOf(text) {
  try {
    return parseJSON(text);
  } catch {
    return undefined;
  }
}
