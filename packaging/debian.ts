// Creates Debian packages: the program, a systemd service with its configuration, shell completions and a manual page.
// The scripts and the service are in `packaging/debian`.

import { chmod, mkdir, mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { $ } from "bun";
import { manualPage } from "./manual-page.ts";
import { repositoryAddress } from "./repository.ts";
import { executableComponents, writeThirdParty } from "./third-party.ts";

const ROOT = join(import.meta.dir, "..");
const SOURCES = join(import.meta.dir, "debian");
/** Debian's format requires a mail address. The project has none, and `.invalid` is reserved for saying so. */
const MAINTAINER = "The Ayder authors <no-address@ayder.invalid>";
/** Names of processor architectures: Bun's, and Debian's. */
const ARCHITECTURES = { x64: "amd64", arm64: "arm64" } as const;

/**
 * Creates `ayder_VERSION_ARCHITECTURE.deb` in a directory.
 * @param options.executable The program to package. It needs glibc.
 * @param options.effort Compression level, from 1 to 9. Tests use 0: no compression.
 * @returns The path of the package.
 */
export async function createDebianPackage(options: {
  readonly executable: string;
  readonly architecture: keyof typeof ARCHITECTURES;
  readonly directory: string;
  readonly version: string;
  readonly effort: number;
}): Promise<string> {
  const { executable, directory, version, effort } = options;
  const architecture = ARCHITECTURES[options.architecture];
  const root = await mkdtemp(join(tmpdir(), "ayder-package-"));
  try {
    await chmod(root, 0o755);
    const changedAt = await changeTime();
    const put = async (path: string, content: string | Uint8Array | Bun.BunFile, mode = 0o644) => {
      await mkdir(dirname(join(root, path)), { recursive: true });
      await Bun.write(join(root, path), content);
      await chmod(join(root, path), mode);
    };
    const source = (name: string) => Bun.file(join(SOURCES, name)).text();
    const zipped = (text: string) => Bun.gzipSync(text, { level: 9 });

    await put("usr/bin/ayder", Bun.file(executable), 0o755);
    await put("usr/lib/systemd/system/ayder.service", await source("ayder.service"));
    await put("etc/ayder/ayder.toml", await source("ayder.toml"));
    await put("usr/share/doc/ayder/copyright", await source("copyright"));
    await writeThirdParty(join(root, "usr/share/doc/ayder"), "ayder", await executableComponents());
    await put("usr/share/doc/ayder/changelog.gz", zipped(changelog(version, changedAt)));
    await put("usr/share/lintian/overrides/ayder", await source("lintian-overrides"));
    const commands = JSON.parse(await ask("help", "--json"));
    await put("usr/share/man/man1/ayder.1.gz", zipped(manualPage(version, commands)));
    const completions = {
      bash: "bash-completion/completions/ayder",
      zsh: "zsh/vendor-completions/_ayder",
      fish: "fish/vendor_completions.d/ayder.fish",
    };
    for (const [shell, path] of Object.entries(completions))
      await put(`usr/share/${path}`, await ask("completion", shell));

    const kilobytes = Number.parseInt(await $`du -sk ${root}`.text(), 10);
    await put("DEBIAN/control", control(version, architecture, kilobytes));
    await put("DEBIAN/conffiles", "/etc/ayder/ayder.toml\n");
    for (const script of ["postinst", "prerm", "postrm"])
      await put(`DEBIAN/${script}`, await source(script), 0o755);
    await $`sh -c "find usr -type f | sort | xargs -d '\n' md5sum >DEBIAN/md5sums"`.cwd(root);

    const path = join(directory, `ayder_${version}_${architecture}.deb`);
    // Using the commit time for all timestamps makes the package reproducible.
    const env = { ...process.env, SOURCE_DATE_EPOCH: String(changedAt.getTime() / 1000) };
    const compression = effort === 0 ? ["-Znone"] : ["-Zxz", `-z${effort}`];
    await $`dpkg-deb --root-owner-group ${compression} --build ${root} ${path}`.env(env).quiet();
    return path;
  } finally {
    await rm(root, { recursive: true, force: true });
  }
}

/** Runs an `ayder` command and returns its output. */
const ask = (...words: readonly string[]): Promise<string> =>
  $`${process.execPath} ${join(ROOT, "src/main.ts")} ${words}`.text();

/** When the newest commit was made. */
async function changeTime(): Promise<Date> {
  const seconds = await $`git -C ${ROOT} log -1 --format=%ct`.text();
  return new Date(Number(seconds) * 1000);
}

/** The field `Homepage` on a line of its own, if there is an address. */
function homepage(): string {
  const address = repositoryAddress();
  return address === undefined ? "" : `\nHomepage: ${address}`;
}

const control = (version: string, architecture: string, kilobytes: number): string =>
  `Package: ayder
Version: ${version}
Architecture: ${architecture}
Maintainer: ${MAINTAINER}
Installed-Size: ${kilobytes}
Depends: adduser, libc6 (>= 2.25), libgcc-s1 | libgcc1, libstdc++6 (>= 6), procps
Section: database
Priority: optional${homepage()}
Description: durable event log over HTTP
 Ayder stores records in topics, and answers a write after the record has
 been synced to disk, on a majority of the nodes in a cluster. Consumer
 groups, work queues, keys and values, transactions and SQL are included.
 Every HTTP client can use it, for example curl.
`;

/** A minimal changelog in Debian's format. It refers to the release notes for the list of changes. */
const changelog = (version: string, changedAt: Date): string =>
  `ayder (${version}) unstable; urgency=medium

  * Release ${version}. NOTES.md of the release lists the changes.

 -- ${MAINTAINER}  ${changedAt.toUTCString().replace("GMT", "+0000")}
`;
