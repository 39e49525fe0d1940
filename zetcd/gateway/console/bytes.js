// Byte strings are represented as JavaScript strings with one character per byte, the format that atob returns.

const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
// Characters that are invisible or change the text direction.
const HIDDEN = /(?![\n\t ])[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}]/u;
// Invisible characters that affect rendering: those inside an emoji, after a joining Arabic letter, or after an
// Indic virama.
const EMOJI = /(?=[^\0-\x7f]|.\ufe0f)\p{RGI_Emoji}/v;
const ARABIC_BREAK = /(?<=(?![آأؤإاةدذرزوژڈڑۀۆۇۈۉۋےۓەء])[\p{L}&&\p{Script=Arabic}]\p{Mn}?)\u200c(?=\p{Script=Arabic})/v;
const INDIC_JOINER = /(?<=[\u094d\u09cd\u0a4d\u0acd\u0b4d\u0bcd\u0c4d\u0ccd\u0d4d\u0dca])(?:\u200c|\u200d)(?=\p{L})/v;
const SHOWN_OR_HIDDEN = new RegExp(
  `${EMOJI.source}|${ARABIC_BREAK.source}|${INDIC_JOINER.source}|(${HIDDEN.source})`,
  "gv",
);
// In lists, a name longer than NAME_MAX is shortened to roughly its first HEAD and last TAIL characters.
const [NAME_MAX, HEAD, TAIL] = [100, 48, 24];
const SEQUENCE = /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[\x80-\xff]/g;

export const hex = (byte) => byte.charCodeAt(0).toString(16).padStart(2, "0");
export const toArray = (bytes) => Uint8Array.from(bytes, (each) => each.charCodeAt(0));
export const fromBase64 = (text) => atob(text ?? "");

export function fromArray(array) {
  let bytes = "";
  for (let at = 0; at < array.length; at += 8192) {
    bytes += String.fromCharCode(...array.subarray(at, at + 8192));
  }
  return bytes;
}

export const fromText = (text) => fromArray(new TextEncoder().encode(text));

/** Decodes bytes as UTF-8, or returns null if they are invalid. */
export function toText(bytes) {
  try {
    return decoder.decode(toArray(bytes));
  } catch {
    return null;
  }
}

/** Decodes bytes as UTF-8, replacing each invalid byte with a \xNN escape. */
export function lenient(bytes) {
  const escaped = (part) => [...part].map((each) => `\\x${hex(each)}`).join("");
  return toText(bytes) ?? bytes.replace(SEQUENCE, (part) => toText(part) ?? escaped(part));
}

const codePoint = (character) => `\\u{${character.codePointAt(0).toString(16)}}`;

const spell = (found, hidden) => (!hidden ? found : hidden === "\r" ? "\\r" : codePoint(hidden));
export const spelled = (text) => (HIDDEN.test(text) ? text.replace(SHOWN_OR_HIDDEN, spell) : text);

/** Formats a key as a single unambiguous line that `parseName` can convert back to the key. */
export const nameOf = (bytes) => spelled(lenient(bytes.replaceAll("\\", "\\\\")).replace(/[\n\t\r]/g, codePoint));

/** Formats a key for a list, omitting the middle of a long key. */
export function shortName(bytes) {
  const name = nameOf(bytes.length > 2000 ? bytes.slice(0, 1000) + bytes.slice(-1000) : bytes);
  if (name.length <= NAME_MAX) return name;
  // Never cut inside an escape sequence or an emoji.
  const parts = name.matchAll(/\\u\{\w+\}|\\x..|\\\\|(?=[^\0-\x7f])\p{RGI_Emoji}|.\p{M}?\u200c?/gsv);
  let [head, tail] = ["", ""];
  for (const { 0: part, index } of parts) {
    if (index < HEAD) head += part;
    else if (index >= name.length - TAIL) tail += part;
  }
  return `${head}…${tail}`;
}

export function parseName(text) {
  const escapes = /\\(?:\\|x([0-9a-f]{2})|u\{([0-9a-f]{1,5}|10[0-9a-f]{4})\})/gi;
  return fromText(text).replace(escapes, (_, byte, point) => {
    if (point) return fromText(String.fromCodePoint(parseInt(point, 16)));
    return byte ? String.fromCharCode(parseInt(byte, 16)) : "\\";
  });
}

/** Returns the range end that covers all keys with the given prefix. */
export function prefixEnd(prefix) {
  const rest = prefix.replace(/\xff+$/, "");
  return rest ? rest.slice(0, -1) + String.fromCharCode(rest.charCodeAt(rest.length - 1) + 1) : "\0";
}

/** Returns the URL fragment for a page. Parameters can be byte strings or numbers, and empty ones are omitted. */
export function address(page, parameters = {}) {
  const escaped = (value) => String(value).replace(/[^\w./:~-]/g, (each) => `%${hex(each)}`);
  const pairs = Object.entries(parameters).filter(([, value]) => value);
  const query = pairs.map(([name, value]) => `${name}=${escaped(value)}`).join("&");
  return `#/${page}${query && "?"}${query}`;
}

export function parseAddress(hash) {
  const [, page = "", query = ""] = /^#\/(\w*)\??(.*)/.exec(hash) ?? [];
  const byte = (_, digits) => String.fromCharCode(parseInt(digits, 16));
  const pairs = [...query.matchAll(/(\w+)=([^&]*)/g)];
  const decoded = pairs.map(([, name, value]) => [name, value.replace(/%([0-9a-f]{2})/gi, byte)]);
  return [page, Object.fromEntries(decoded)];
}
