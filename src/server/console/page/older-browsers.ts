// Gives browsers from before 2025 the conversions of bytes that the console uses.

Uint8Array.fromBase64 ??= (text) => Uint8Array.from(atob(text), (letter) => letter.charCodeAt(0));

Uint8Array.prototype.toBase64 ??= function toBase64(this: Uint8Array) {
  return btoa(Array.from(this, (byte) => String.fromCharCode(byte)).join(""));
};

Uint8Array.prototype.toHex ??= function toHex(this: Uint8Array) {
  return Array.from(this, (byte) => byte.toString(16).padStart(2, "0")).join("");
};
