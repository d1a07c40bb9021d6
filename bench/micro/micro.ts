// Defines, finds and times micro benchmarks. Each one is a file `bench/micro/<module>-<what>.ts` that exports `run`.

/** `tiny` only checks within milliseconds that the benchmark works. `real` measures for some seconds. */
export type MicroSize = "tiny" | "real";

/** Result of a micro benchmark. The name of each figure ends with its unit. */
export interface MicroResult {
  readonly name: string;
  readonly figures: Readonly<Record<string, number>>;
}

/** What each micro benchmark file must export. */
export interface MicroBench {
  run(options: { readonly size: MicroSize }): Promise<MicroResult>;
}

const NOT_BENCHES = new Set(["micro.ts", "run.ts"]);

/** Lists the micro benchmark files in `bench/micro`, sorted by name. */
export function microFiles(): string[] {
  const files = [...new Bun.Glob("*.ts").scanSync(import.meta.dir)];
  return files.filter((file) => !NOT_BENCHES.has(file)).sort();
}

/** Imports a micro benchmark file. */
export async function loadMicro(file: string): Promise<MicroBench> {
  const loaded: Partial<MicroBench> = await import(`./${file}`);
  if (typeof loaded.run !== "function")
    throw new Error(`bench/micro/${file} exports no function run`);
  return loaded as MicroBench;
}
