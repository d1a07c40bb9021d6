// Loads a registry's `.proto` file with the files that it imports.

import { type DescFile, type FileRegistry, fromBinary } from "@bufbuild/protobuf";
import { FileDescriptorProtoSchema } from "@bufbuild/protobuf/wkt";
import { SchemaError } from "./avro-schema.ts";
import type { Referred } from "./confluent.ts";
import { COMMON_FILES } from "./proto-common.ts";
import { type ParsedProto, parseStoredProto } from "./proto-parse.ts";
import { resolveProto, WELL_KNOWN } from "./proto-resolve.ts";

const BASE64 = /^[A-Za-z\d+/]+={0,2}$/;

/** Some clients register the compiled descriptor as base64, and some registries store it so. */
function parsedOf(text: string): ParsedProto {
  if (!BASE64.test(text)) return parseStoredProto(text);
  try {
    const file = fromBinary(FileDescriptorProtoSchema, Uint8Array.fromBase64(text));
    const passedOn = file.publicDependency.splice(0);
    const imports = file.dependency
      .splice(0)
      .map((path, i) => ({ path, at: 0, isPublic: passedOn.includes(i) }));
    return { file, imports, places: new Map(), error: (message) => new SchemaError(message) };
  } catch {
    throw new SchemaError("Neither a .proto file nor its descriptor");
  }
}

/**
 * Many imports only define options, so one that is missing or cannot be parsed matters only if a type is unknown.
 * @throws SchemaError
 */
export function loadWithImports(
  text: string,
  referred: readonly Referred[],
): { readonly registry: FileRegistry; readonly file: DescFile } {
  const texts = new Map([...COMMON_FILES, ...referred.map((it) => [it.name, it.text] as const)]);
  const loaded = new Map<string, DescFile | string>(WELL_KNOWN);
  const importOf = (path: string): DescFile | string => {
    if (!loaded.has(path)) {
      const source = texts.get(path);
      loaded.set(path, source === undefined ? "is not among the references" : "imports itself");
      try {
        if (source !== undefined) loaded.set(path, load(path, source).file);
      } catch (error) {
        if (!(error instanceof SchemaError)) throw error;
        loaded.set(path, `is not valid: ${error.message}`);
      }
    }
    return loaded.get(path) as DescFile | string;
  };
  const load = (name: string, source: string): ReturnType<typeof loadWithImports> => {
    const parsed = parsedOf(source);
    parsed.file.name = name;
    const found = new Map(parsed.imports.map(({ path }) => [path, importOf(path)]));
    const files = new Map<string, DescFile>();
    for (const [path, file] of found) if (typeof file !== "string") files.set(path, file);
    try {
      const imports = parsed.imports.filter(({ path }) => files.has(path));
      const registry = resolveProto({ ...parsed, imports }, files);
      return { registry, file: registry.getFile(name) as DescFile };
    } catch (error) {
      const [path, why] = [...found].find(([, file]) => typeof file === "string") ?? [];
      if (path === undefined || !(error instanceof SchemaError)) throw error;
      throw new SchemaError(`Import ${path} ${why}. ${error.message}`);
    }
  };
  // No import can have this name.
  return load("\n.proto", text);
}
