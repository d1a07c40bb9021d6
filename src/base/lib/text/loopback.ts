// Recognises loopback hosts: names and addresses that can only mean this machine.

const LOOPBACK = /^(localhost|127(\.\d+){3}|::1)$/i;
/** A loopback name or address in a `Host` header. Browsers resolve names below `localhost` without a name server. */
const LOOPBACK_AUTHORITY = /^(([a-z0-9-]+\.)*localhost|127(\.\d+){3}|\[::1\])(:\d*)?$/i;

/** Whether only this machine can reach `host`, a name or an address; IPv6 without brackets. */
export const isLoopback = (host: string): boolean => LOOPBACK.test(host);

/** Whether a `Host` header is a loopback name or address, which cannot mean any other machine. */
export const isLoopbackAuthority = (authority: string): boolean =>
  LOOPBACK_AUTHORITY.test(authority);

/** Returns an IPv4 address in its usual form. A dual-stack socket reports it as `::ffff:10.0.0.1`. */
export const plainAddress = (address: string): string => address.replace(/^::ffff:(?=\d+\.)/i, "");
