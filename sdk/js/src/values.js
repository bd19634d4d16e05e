// The server's spellings of dates, bytes and UUIDs, and of an `_id` as the primary key of its row.

const DATE_TEXT = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}Z$/;
const UUID_TEXT = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;
const [INTEGER_KEY, UUID_KEY] = ['\x01', '\u{10ffff}'];
const OFFSET = 10n ** 19n;

/** @typedef {string | number | bigint | UUID} Id */

/** A UUID, which differs from the string of its digits. */
export class UUID {
  /** @param {string} text Such as the result of `crypto.randomUUID()`. */
  constructor(text) {
    /** @readonly */
    this.text = String(text).toLowerCase();
    if (!UUID_TEXT.test(this.text)) throw new RangeError('a UUID needs 32 hexadecimal digits with hyphens');
    Object.freeze(this);
  }

  toString() {
    return this.text;
  }

  toJSON() {
    return this.text;
  }
}

/**
 * The spelling of a date or of bytes depends on the collection, which a filter does not know. Until `spell` replaces it, the value
 * stands between two NULs, which JSON never has.
 * @param {Date | Uint8Array} value
 */
export function placeholder(value) {
  return value instanceof Date ? `\0d${value.toISOString()}\0` : `\0${Buffer.isBuffer(value) ? 'b' : 'u'}${Buffer.from(value).toString('hex')}\0`;
}

/**
 * Replaces the placeholders. Without `nativeTypes`, a value becomes the result of its `toJSON`.
 * @param {string} json
 * @param {boolean} nativeTypes
 */
export function spell(json, nativeTypes) {
  return json.replace(/\0(.)([^\0]*)\0/g, (_, kind, text) => {
    if (!nativeTypes) {
      if (kind === 'u') throw new TypeError("a Uint8Array needs the collection's option nativeTypes");
      return JSON.stringify(kind === 'd' ? text : Buffer.from(text, 'hex'));
    }
    if (kind !== 'd') return `{"$bytes":"${text}"}`;
    if (/^([+-]|0000)/.test(text)) throw new RangeError('a date must lie in the years 1 to 9999');
    return `{"$date":"${text.slice(0, -1)}000Z"}`;
  });
}

/**
 * The UUID, date or bytes that an object spells, or else the object. Without `nativeTypes` the last two stay objects, so that
 * they are written back as they were.
 * @param {any} value
 * @param {boolean} nativeTypes
 * @returns {unknown}
 */
export function revive(value, nativeTypes) {
  const text = value.$uuid ?? value.$date ?? value.$bytes;
  if (typeof text !== 'string' || Object.keys(value).length > 1) return value;
  if ('$uuid' in value) return UUID_TEXT.test(text) ? new UUID(text) : value;
  if (!nativeTypes) return value;
  if ('$date' in value) return DATE_TEXT.test(text) && !Number.isNaN(Date.parse(text)) ? new Date(text) : value;
  return text.length % 2 === 0 && !/[^0-9a-f]/.test(text) ? Buffer.from(text, 'hex') : value;
}

/** @param {Id} id */
export function toKey(id) {
  if (id instanceof UUID) return UUID_KEY + id.text;
  return typeof id === 'bigint' || Number.isInteger(id) ? INTEGER_KEY + String(BigInt(id) + OFFSET).padStart(20, '0') : id;
}

/**
 * @param {string} key
 * @returns {any}
 */
export function fromKey(key) {
  if (key.startsWith(UUID_KEY) && UUID_TEXT.test(key.slice(UUID_KEY.length))) return new UUID(key.slice(UUID_KEY.length));
  if (!key.startsWith(INTEGER_KEY) || !/^.\d{20}$/.test(key)) return key;
  const id = BigInt(key.slice(1)) - OFFSET;
  return Number.isSafeInteger(Number(id)) ? Number(id) : id;
}
