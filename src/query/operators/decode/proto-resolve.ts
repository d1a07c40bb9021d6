// Resolves the type names in a `.proto` file: to types in the same file, or in the files that it imports.

import { createFileRegistry, type DescFile, type FileRegistry } from "@bufbuild/protobuf";
import { nestedTypes } from "@bufbuild/protobuf/reflect";
import {
  type DescriptorProto,
  type FieldDescriptorProto,
  file_google_protobuf_any,
  file_google_protobuf_api,
  file_google_protobuf_descriptor,
  file_google_protobuf_duration,
  file_google_protobuf_empty,
  file_google_protobuf_field_mask,
  file_google_protobuf_source_context,
  file_google_protobuf_struct,
  file_google_protobuf_timestamp,
  file_google_protobuf_type,
  file_google_protobuf_wrappers,
  FieldDescriptorProto_Type as Type,
} from "@bufbuild/protobuf/wkt";
import type { ParsedProto } from "./proto-parse.ts";

/** Protobuf's own files, by their paths. */
export const WELL_KNOWN: ReadonlyMap<string, DescFile> = new Map(
  [
    file_google_protobuf_any,
    file_google_protobuf_api,
    file_google_protobuf_descriptor,
    file_google_protobuf_duration,
    file_google_protobuf_empty,
    file_google_protobuf_field_mask,
    file_google_protobuf_source_context,
    file_google_protobuf_struct,
    file_google_protobuf_timestamp,
    file_google_protobuf_type,
    file_google_protobuf_wrappers,
  ].map((file) => [`${file.name}.proto`, file]),
);

type Kind = "message" | "enum";

/** The files whose types a file passes on to those that import it. */
const publicImports = new WeakMap<object, readonly DescFile[]>();

/** Resolves the types of a `.proto` file and creates the registry of the Protobuf library. @throws SchemaError for an unknown type. */
export function resolveProto(parsed: ParsedProto, importable = WELL_KNOWN): FileRegistry {
  const { file, imports, error } = parsed;
  const symbols = new Map<string, Kind>();
  const imported = new Set<DescFile>();
  for (const { path, at } of imports) {
    const known = importable.get(path);
    if (known === undefined)
      throw error(
        `Import ${path.slice(0, 80)} is not supported: only google/protobuf/*.proto can be imported`,
        at,
      );
    file.dependency.push(path);
    imported.add(known);
  }
  for (const known of imported) {
    for (const type of nestedTypes(known))
      if (type.kind === "message" || type.kind === "enum")
        symbols.set(`.${type.typeName}`, type.kind);
    for (const passedOn of publicImports.get(known.proto) ?? []) imported.add(passedOn);
  }
  publicImports.set(
    file,
    imports.flatMap(({ path, isPublic }) => (isPublic ? (importable.get(path) ?? []) : [])),
  );
  const root = file.package === "" ? "" : `.${file.package}`;
  const define = (name: string, kind: Kind): void => {
    if (symbols.has(name)) throw error(`Type ${name.slice(1)} is defined twice`, 0);
    symbols.set(name, kind);
  };
  const collect = (message: DescriptorProto, scope: string): void => {
    const name = `${scope}.${message.name}`;
    define(name, "message");
    for (const { name: inner } of message.enumType) define(`${name}.${inner}`, "enum");
    for (const nested of message.nestedType) collect(nested, name);
  };
  for (const { name } of file.enumType) define(`${root}.${name}`, "enum");
  for (const message of file.messageType) collect(message, root);

  const resolve = (message: DescriptorProto, scope: string): void => {
    const name = `${scope}.${message.name}`;
    for (const field of message.field) resolveField(field, name, symbols, parsed);
    for (const nested of message.nestedType) resolve(nested, name);
  };
  for (const message of file.messageType) resolve(message, root);
  try {
    return createFileRegistry(file, (path) => importable.get(path));
  } catch (cause) {
    // The Protobuf library validates more than our parser does. Report its errors as schema errors.
    throw error(cause instanceof Error ? cause.message : String(cause), 0);
  }
}

/** Resolves a Protobuf field's type name: searches in the message itself, and then in each enclosing scope. */
function resolveField(
  field: FieldDescriptorProto,
  scope: string,
  symbols: ReadonlyMap<string, Kind>,
  { places, error }: ParsedProto,
): void {
  const { typeName } = field;
  if (typeName === "") return;
  const found = typeName.startsWith(".") ? typeName : find(typeName, scope, symbols);
  const kind = found === undefined ? undefined : symbols.get(found);
  if (found === undefined || kind === undefined)
    throw error(`Unknown type ${typeName.slice(0, 80)}`, places.get(field) ?? 0);
  field.typeName = found;
  if (field.type !== Type.GROUP) field.type = kind === "enum" ? Type.ENUM : Type.MESSAGE;
}

function find(name: string, scope: string, symbols: ReadonlyMap<string, Kind>): string | undefined {
  for (let around = scope; ; around = around.slice(0, around.lastIndexOf("."))) {
    const candidate = `${around}.${name}`;
    if (symbols.has(candidate)) return candidate;
    if (around === "") return undefined;
  }
}
