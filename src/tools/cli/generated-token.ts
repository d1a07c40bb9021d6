// Lets a command in a node's container use the token that the node has generated.

import { type ConfigInput, loadConfig } from "../../base/config/mod.ts";
import { readyUrl, settingsOf } from "./healthcheck.ts";
import { addressOf, type Given } from "./parse.ts";
import type { CommandName } from "./table.ts";

/** Sets `--token-file` to the generated token, if the command names no token and addresses only the container's node. */
export function withOwnToken<Name extends CommandName>(
  name: Name,
  given: Given<Name>,
  input: Omit<ConfigInput, "argv">,
): Given<Name> {
  const { named, words } = given;
  const values: Readonly<Record<string, unknown>> = given.values;
  const wantsToken = "token" in values && !named.has("token") && !named.has("token-file");
  if (!wantsToken || !input.env["RF_GENERATE_TOKEN"]) return given;
  const loaded = loadConfig({ ...input, argv: settingsOf({ ...input, argv: [] }) });
  if (!loaded.ok) return given;
  const { generatedTokenPath: path, httpHost } = loaded.value.config;
  if (path === undefined || !input.exists?.(path)) return given;
  const own = readyUrl(loaded.value.config);
  const hosts = ["0.0.0.0", "::"].includes(httpHost) ? ["localhost", "127.0.0.1"] : [];
  if (httpHost === "::") hosts.push("[::1]");
  const isOwn = (address: string): boolean => {
    const url = URL.parse(addressOf(address.trim()));
    if (url !== null && hosts.includes(url.hostname)) url.hostname = own.hostname;
    return url?.origin === own.origin;
  };
  const addresses = "url" in values ? values["url"] : words[name === "restore" ? 1 : 0];
  if (!String(addresses).split(",").every(isOwn)) return given;
  return { ...given, values: { ...given.values, "token-file": path } };
}
