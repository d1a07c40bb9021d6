// Runs the manual's configuration of a proxy. Only addresses and the certificate's folder are replaced.

import { readFileSync, writeFileSync } from "node:fs";

const PAGE = readFileSync(`${import.meta.dir}/../../../docs/operating/deploy.md`, "utf8");
/** What surrounds each configuration, and the command that runs it. */
export const PROXIES = {
  nginx: (text, dir) => [
    `daemon off; master_process off; pid ${dir}/pid; events {} http { access_log off; client_body_temp_path ${dir}; ${text} }`,
    ["nginx", "-e", `${dir}/log`, "-c"],
  ],
  Caddy: (text) => [
    `{\nadmin off\nauto_https off\ndefault_bind 127.0.0.1\n}\n${text}`,
    ["caddy", "run", "--adapter", "caddyfile", "--config"],
  ],
};

/** @param nodes Those at 10.0.0.1 to 10.0.0.3. */
export async function startProxy(name, { nodes }, dir, port) {
  await Bun.$`openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -addext subjectAltName=DNS:localhost -keyout site.key -out site.pem`
    .cwd(dir)
    .quiet();
  const printed = new RegExp(`## ${name}\n.*?\`\`\`text\n(.*?)\`\`\``, "s").exec(PAGE)[1];
  const text = printed
    .replace(/10\.0\.0\.(\d):1109/g, (_, number) => new URL(nodes[number - 1].url).host)
    .replace("listen 443", `listen 127.0.0.1:${port}`)
    .replace("example.com {", `localhost:${port} {`)
    .replaceAll("/etc/ssl", dir);
  const [whole, command] = PROXIES[name](text, dir);
  writeFileSync(`${dir}/conf`, whole);
  return Bun.spawn([...command, `${dir}/conf`], {
    env: { PATH: process.env["PATH"], HOME: dir },
    stderr: "ignore",
    killSignal: "SIGKILL",
  });
}
