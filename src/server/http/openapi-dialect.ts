// Rewrites JSON schemas into the part of OpenAPI 3.0 that generators of clients understand. The node checks more than that says.

/** The keywords that are rewritten. */
interface Schema {
  readonly type?: unknown;
  readonly enum?: unknown;
  readonly anyOf?: readonly Schema[];
  readonly nullable?: unknown;
  readonly required?: readonly string[];
  readonly properties?: Readonly<Record<string, Schema>>;
}

/** Without a format, generators take 32 bits, which hold no offset or time. */
const FORMATS: Readonly<Record<string, string>> = { integer: "int64", number: "double" };

/** Rewrites all schemas within a value. @param isSent Whether clients send what they describe. */
export function inDialect<T extends object>(schemas: T, isSent = false): T {
  const text = JSON.stringify(schemas, (key, value: unknown) => {
    if (key === "required" && Array.isArray(value) && value.length === 0) return undefined;
    if (key === "contentEncoding" && typeof value === "string") return undefined;
    if (key === "not" && "enum" in Object(value)) return undefined;
    const isSchema = typeof value === "object" && value !== null && key !== "properties";
    if (!isSchema || Array.isArray(value)) return value;
    const plain = typed(withoutUnion(value));
    return isSent ? withAbsentLists(plain) : plain;
  });
  return JSON.parse(text) as T;
}

function typed(schema: Schema): Schema {
  const [first] = Array.isArray(schema.enum) ? schema.enum : [];
  const ofConstants = Number.isInteger(first) ? "integer" : typeof first;
  const type = first === undefined ? schema.type : ofConstants;
  // Generators disagree on whether a list of constants must have the null that `nullable` allows.
  const constants = schema.nullable === true ? undefined : schema.enum;
  return { format: FORMATS[String(type)], ...schema, type, enum: constants } as Schema;
}

/** Java's generated code would send an empty list or map for each optional one, and that is not the same as none. */
function withAbsentLists(schema: Schema): Schema {
  if (schema.properties === undefined) return schema;
  const properties = Object.entries(schema.properties).map(([name, member]) => {
    const isList = member.type === "array" || (member.type === "object" && !member.properties);
    const isOptional = schema.required?.includes(name) !== true;
    return [name, isList && isOptional ? { ...member, "x-nullable": true } : member];
  });
  return { ...schema, properties: Object.fromEntries(properties) };
}

/** A union of objects becomes one object with the members of all: generated code cannot tell its alternatives apart. */
function withoutUnion(schema: Schema): Schema {
  const { anyOf, nullable, ...rest } = schema;
  if (anyOf === undefined) return schema;
  // `nullable` needs a `type` beside it, so a union states it in its alternatives.
  if (!anyOf.every(({ properties }) => properties !== undefined))
    return { ...rest, anyOf: anyOf.map((alternative) => ({ nullable, ...alternative })) };
  const members = anyOf.flatMap(({ properties = {} }) => Object.entries(properties));
  const properties = Array.from(
    Map.groupBy(members, ([name]) => name),
    ([name, all]) => [name, commonForm(all.map(([, member]) => member))],
  );
  return {
    ...anyOf[0],
    ...rest,
    nullable,
    properties: Object.fromEntries(properties),
    required: (anyOf[0]?.required ?? []).filter((name) =>
      anyOf.every(({ required }) => required?.includes(name)),
    ),
  };
}

/** The schema of a member that several alternatives have. They differ at most in their constants, and in allowing null. */
function commonForm(forms: readonly Schema[]): Schema {
  const constants = forms.every((form) => form.enum) && forms.flatMap((form) => form.enum);
  return {
    ...forms[0],
    enum: constants ? [...new Set(constants)] : undefined,
    nullable: forms.some((form) => form.nullable) || undefined,
  };
}
