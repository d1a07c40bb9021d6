// DuckDB's C API through `bun:ffi`: one database in memory with one connection. All calls block, as the query process does.

import { dlopen, type FFIFunction, JSCallback, type Pointer, ptr } from "bun:ffi";
import { fullGC } from "bun:jsc";
import { encodeText } from "../../../../base/lib/codecs/bytes.ts";
import { type Refusal, refuse } from "../../../../base/model/errors.ts";
import { type SqlEngine, statementTooLarge } from "../../sql-request.ts";
import { Refused } from "../refused.ts";
import { type Address, memoryAt, type Texts, textsAt, type Vector } from "./vectors.ts";

const call = <const Returns, const Args extends readonly unknown[]>(
  returns: Returns,
  ...args: Args
): { returns: Returns; args: Args } => ({ returns, args });

/**
 * `duckdb_fetch_chunk` takes a result of six words by value, which `bun:ffi` cannot declare. arm64 passes its address instead,
 * and x64 puts it on the stack, like the arguments after the sixth.
 */
const RESULT_WORDS = 6;

const ROWS_PER_COLLECTION = 16_384;

const SYMBOLS = {
  duckdb_create_config: call("i32", "ptr"),
  duckdb_set_config: call("i32", "ptr", "ptr", "ptr"),
  duckdb_destroy_config: call("void", "ptr"),
  duckdb_open_ext: call("i32", "ptr", "ptr", "ptr", "ptr"),
  duckdb_close: call("void", "ptr"),
  duckdb_connect: call("i32", "ptr", "ptr"),
  duckdb_disconnect: call("void", "ptr"),
  duckdb_prepare: call("i32", "ptr", "ptr", "ptr"),
  duckdb_prepare_error: call("cstring", "ptr"),
  duckdb_destroy_prepare: call("void", "ptr"),
  duckdb_execute_prepared_streaming: call("i32", "ptr", "ptr"),
  duckdb_result_error: call("cstring", "ptr"),
  duckdb_destroy_result: call("void", "ptr"),
  duckdb_fetch_chunk: {
    returns: "ptr",
    args: Array.from({ length: 2 * RESULT_WORDS }, () => "u64" as const),
  },
  duckdb_create_data_chunk: call("ptr", "ptr", "u64"),
  duckdb_destroy_data_chunk: call("void", "ptr"),
  duckdb_data_chunk_get_column_count: call("u32", "ptr"),
  duckdb_data_chunk_get_size: call("u32", "ptr"),
  duckdb_data_chunk_set_size: call("void", "ptr", "u64"),
  duckdb_data_chunk_get_vector: call("ptr", "ptr", "u64"),
  duckdb_vector_get_data: call("ptr", "ptr"),
  duckdb_vector_get_validity: call("ptr", "ptr"),
  duckdb_vector_ensure_validity_writable: call("void", "ptr"),
  duckdb_vector_assign_string_element_len: call("void", "ptr", "u64", "ptr", "u64"),
  duckdb_validity_set_row_invalid: call("void", "ptr", "u64"),
  duckdb_create_logical_type: call("ptr", "i32"),
  duckdb_destroy_logical_type: call("void", "ptr"),
  duckdb_appender_create: call("i32", "ptr", "ptr", "ptr", "ptr"),
  duckdb_append_data_chunk: call("i32", "ptr", "ptr"),
  duckdb_appender_flush: call("i32", "ptr"),
  duckdb_appender_error: call("cstring", "ptr"),
  duckdb_appender_destroy: call("i32", "ptr"),
  duckdb_create_scalar_function: call("ptr"),
  duckdb_scalar_function_set_name: call("void", "ptr", "ptr"),
  duckdb_scalar_function_add_parameter: call("void", "ptr", "ptr"),
  duckdb_scalar_function_set_return_type: call("void", "ptr", "ptr"),
  duckdb_scalar_function_set_function: call("void", "ptr", "ptr"),
  duckdb_scalar_function_set_error: call("void", "ptr", "ptr"),
  duckdb_register_scalar_function: call("i32", "ptr", "ptr"),
  duckdb_destroy_scalar_function: call("void", "ptr"),
  duckdb_create_cast_function: call("ptr"),
  duckdb_cast_function_set_source_type: call("void", "ptr", "ptr"),
  duckdb_cast_function_set_target_type: call("void", "ptr", "ptr"),
  duckdb_cast_function_set_implicit_cast_cost: call("void", "ptr", "i64"),
  duckdb_cast_function_set_function: call("void", "ptr", "ptr"),
  duckdb_register_cast_function: call("i32", "ptr", "ptr"),
  duckdb_destroy_cast_function: call("void", "ptr"),
} satisfies Record<string, FFIFunction>;

/** The numbers of DuckDB's types in its C API. */
const TYPES = {
  double: 11,
  timestamp: 12,
  date: 13,
  time: 14,
  interval: 15,
  timetz: 30,
  varchar: 17,
  blob: 18,
  timestamptz: 31,
  timestamptz_ns: 42,
} as const;

type TypeName = keyof typeof TYPES;

/** The schema of the tables that records are appended to. */
export const STAGE = "stage";

/** A statement can neither reach a file or the network, nor change that. */
const SETTINGS = [
  "TimeZone = 'UTC'",
  "ieee_floating_point_ops = false",
  "max_streaming_buffer_size = '256KiB'",
  "enable_external_access = false",
  "lock_configuration = true",
];

let c: ReturnType<typeof dlopen<typeof SYMBOLS>>["symbols"];

/** Loads the library into this process. Throws if the system lacks what it needs. */
export function loadDuckDb(path: string): void {
  c = dlopen(path, SYMBOLS).symbols;
}

const terminated = (text: string): Uint8Array => encodeText(`${text}\0`);
const slotOf = (...handles: Address[]): BigUint64Array =>
  BigUint64Array.from(handles, (handle) => BigInt(handle ?? 0));
const handleIn = (slot: BigUint64Array): Pointer => Number(slot[0]) as Pointer;

/** Adds rows to a table. Its methods throw `Refused`. */
export interface Appender {
  /** Copies rows into memory that cannot spill. */
  append(rows: number, vectors: readonly Vector[]): void;
  /** Moves those rows into the table. */
  flush(): void;
  close(): void;
}

/** A database that lives for one request. Its methods throw `Refused`. */
export class Database implements Disposable {
  readonly #engine: SqlEngine;
  readonly #resources = new DisposableStack();
  readonly #connection: Pointer;
  /** What a function of ours has thrown in the running statement. DuckDB's `try` would turn that into null. */
  #thrown: string | undefined;

  constructor(engine: SqlEngine) {
    this.#engine = engine;
    const [config, database, connection] = [slotOf(null), slotOf(null), slotOf(null)];
    c.duckdb_create_config(config);
    for (const [name, value] of Object.entries({
      threads: 1,
      async_threads: 0,
      memory_limit: `${engine.memoryBytesMax}B`,
      temp_directory: engine.spillDirectory,
      autoinstall_known_extensions: false,
      autoload_known_extensions: false,
      allow_community_extensions: false,
      allow_persistent_secrets: false,
    }))
      check(c.duckdb_set_config(handleIn(config), terminated(name), terminated(`${value}`)), name);
    check(c.duckdb_open_ext(null, database, handleIn(config), null), "the database");
    c.duckdb_destroy_config(config);
    this.#resources.defer(() => c.duckdb_close(database));
    check(c.duckdb_connect(handleIn(database), connection), "the connection");
    this.#resources.defer(() => c.duckdb_disconnect(connection));
    this.#connection = handleIn(connection);
    // DuckDB ignores this limit in the configuration.
    this.run(`set max_temp_directory_size = '${engine.spillBytesMax}B'`);
    for (const setting of SETTINGS) this.run(`set ${setting}`);
    this.run(`create schema ${STAGE}`);
    this.#allowNanosAsTimes();
  }

  [Symbol.dispose](): void {
    this.#resources.dispose();
  }

  /** Runs one statement whose result does not matter. */
  run(sql: string): void {
    for (const _ of this.#chunks(sql));
  }

  /** Runs one statement whose columns are all `varchar`, and yields its rows as they are computed. */
  *rows(sql: string): Generator<Texts, undefined> {
    let rows = 0;
    for (const chunk of this.#chunks(sql)) {
      // Left alone, the garbage of a long result takes 50 MiB beside a sort that has all of its own memory.
      if (rows >= ROWS_PER_COLLECTION) fullGC();
      rows = (rows % ROWS_PER_COLLECTION) + c.duckdb_data_chunk_get_size(chunk);
      yield* rowsOf(chunk);
    }
  }

  *#chunks(sql: string): Generator<Address, undefined> {
    const [statement, result] = [
      slotOf(null),
      new BigUint64Array(new ArrayBuffer(8 * RESULT_WORDS)),
    ];
    try {
      const prepared = c.duckdb_prepare(this.#connection, terminated(sql), statement);
      this.#refuse(c.duckdb_prepare_error(handleIn(statement)));
      check(prepared, "the statement, and gives no reason");
      const started = c.duckdb_execute_prepared_streaming(handleIn(statement), result);
      this.#refuse(c.duckdb_result_error(result));
      check(started, "the statement, and gives no reason");
      for (;;) {
        const chunk = c.duckdb_fetch_chunk(ptr(result), 0, 0, 0, 0, 0, ...result);
        if (chunk === null) break;
        try {
          this.#refuse(this.#thrown);
          yield chunk;
        } finally {
          c.duckdb_destroy_data_chunk(slotOf(chunk));
        }
      }
      this.#refuse(c.duckdb_result_error(result));
      this.#refuse(this.#thrown);
    } finally {
      this.#thrown = undefined;
      c.duckdb_destroy_result(result);
      c.duckdb_destroy_prepare(statement);
    }
  }

  /** Begins to append to a table of `STAGE`, whose columns have these types. */
  appender(table: string, columns: readonly Vector["type"][]): Appender {
    const held = this.#resources.use(new DisposableStack());
    const slot = slotOf(null);
    c.duckdb_appender_create(this.#connection, terminated(STAGE), terminated(table), slot);
    held.defer(() => void c.duckdb_appender_destroy(slot));
    const types = slotOf(...columns.map((type) => typeOf(type, held)));
    const [appender, chunk] = [handleIn(slot), c.duckdb_create_data_chunk(types, columns.length)];
    held.defer(() => c.duckdb_destroy_data_chunk(slotOf(chunk)));
    const settle = (state: number): void => {
      if (state !== 0)
        this.#refuse(c.duckdb_appender_error(appender) ?? "Records cannot be loaded");
    };
    return {
      append: (rows, vectors) => {
        for (const [i, { data, validity }] of vectors.entries()) {
          const vector = c.duckdb_data_chunk_get_vector(chunk, i);
          c.duckdb_vector_ensure_validity_writable(vector);
          memoryAt(c.duckdb_vector_get_data(vector), data.length).set(data);
          memoryAt(c.duckdb_vector_get_validity(vector), validity.length).set(validity);
        }
        c.duckdb_data_chunk_set_size(chunk, rows);
        settle(c.duckdb_append_data_chunk(appender, chunk));
      },
      flush: () => settle(c.duckdb_appender_flush(appender)),
      close: () => held.dispose(),
    };
  }

  /** Defines a function from texts to a text. It gives null if an argument is null, or `compute` gives undefined. */
  define(name: string, arity: number, compute: (...texts: string[]) => string | undefined): void {
    const onChunk = (info: Pointer, chunk: Pointer, output: Pointer): void => {
      c.duckdb_vector_ensure_validity_writable(output);
      const validity = c.duckdb_vector_get_validity(output);
      try {
        for (const [row, texts] of rowsOf(chunk).entries()) {
          const text = texts.includes(null) ? undefined : compute(...(texts as string[]));
          const bytes = text === undefined ? undefined : terminated(text);
          if (bytes === undefined) c.duckdb_validity_set_row_invalid(validity, row);
          else c.duckdb_vector_assign_string_element_len(output, row, bytes, bytes.length - 1);
        }
      } catch (error) {
        this.#thrown = (error as Error).message;
        c.duckdb_scalar_function_set_error(info, terminated(this.#thrown));
      }
    };
    this.#register(
      name,
      Array.from({ length: arity }, () => "varchar"),
      "varchar",
      this.#callback(onChunk, "void", 3),
    );
  }

  /** Declares a function that is never run, with the type of its result for each type of its argument. */
  declare(name: string, results: Readonly<Partial<Record<TypeName, TypeName>>>): void {
    const never = this.#callback(
      (info: Pointer) =>
        c.duckdb_scalar_function_set_error(info, terminated(`${name} gives only a type`)),
      "void",
      3,
    );
    for (const [from, to] of Object.entries(results))
      this.#register(name, [from as TypeName], to, never);
  }

  #register(name: string, parameters: readonly TypeName[], result: TypeName, body: Address): void {
    using held = new DisposableStack();
    const defined = c.duckdb_create_scalar_function();
    held.defer(() => c.duckdb_destroy_scalar_function(slotOf(defined)));
    c.duckdb_scalar_function_set_name(defined, terminated(name));
    for (const type of parameters)
      c.duckdb_scalar_function_add_parameter(defined, typeOf(type, held));
    c.duckdb_scalar_function_set_return_type(defined, typeOf(result, held));
    c.duckdb_scalar_function_set_function(defined, body);
    check(c.duckdb_register_scalar_function(this.#connection, defined), name);
  }

  /** Hardly any function takes a time with nanoseconds, and it compares with no other time, unless it is cast implicitly. */
  #allowNanosAsTimes(): void {
    const onVector = (_: Pointer, count: number, input: Pointer, output: Pointer): boolean => {
      const [nanos, micros] = [input, output].map(
        (vector) => new BigInt64Array(memoryAt(c.duckdb_vector_get_data(vector), 8 * count).buffer),
      ) as [BigInt64Array, BigInt64Array];
      micros.set(nanos.map(microsOf));
      const validity = c.duckdb_vector_get_validity(input);
      if (validity === null) return true;
      c.duckdb_vector_ensure_validity_writable(output);
      const bytes = Math.ceil(count / 8);
      memoryAt(c.duckdb_vector_get_validity(output), bytes).set(memoryAt(validity, bytes));
      return true;
    };
    using held = new DisposableStack();
    const convert = this.#callback(onVector, "bool", 4);
    for (const target of ["timestamptz", "timestamp"] as const) {
      const cast = c.duckdb_create_cast_function();
      held.defer(() => c.duckdb_destroy_cast_function(slotOf(cast)));
      c.duckdb_cast_function_set_source_type(cast, typeOf("timestamptz_ns", held));
      c.duckdb_cast_function_set_target_type(cast, typeOf(target, held));
      if (target === "timestamptz") c.duckdb_cast_function_set_implicit_cast_cost(cast, 1);
      c.duckdb_cast_function_set_function(cast, convert);
      check(c.duckdb_register_cast_function(this.#connection, cast), "the cast of nanoseconds");
    }
  }

  /** A function that DuckDB can call. Each of its arguments is one word. */
  #callback(
    body: (...words: never[]) => unknown,
    returns: "void" | "bool",
    arity: number,
  ): Address {
    const args = Array.from({ length: arity }, () => "ptr" as const);
    const callback = new JSCallback(body, { returns, args });
    this.#resources.defer(() => callback.close());
    return callback.ptr;
  }

  #refuse(error: { toString(): string } | null | undefined): void {
    const message = error?.toString() ?? "";
    if (message !== "") throw new Refused(refusalOf(message, this.#engine));
  }
}

/** DuckDB writes infinity in every unit as this number, or its negative. */
const INFINITY = 2n ** 63n - 1n;

function microsOf(nanos: bigint): bigint {
  if (nanos === INFINITY || nanos === -INFINITY) return nanos;
  return (nanos < 0n ? nanos - 999n : nanos) / 1000n;
}

function check(state: number, subject: string): void {
  if (state !== 0) throw new Error(`DuckDB does not accept ${subject}`);
}

function typeOf(name: TypeName, held: DisposableStack): Address {
  const type = c.duckdb_create_logical_type(TYPES[name]);
  held.defer(() => c.duckdb_destroy_logical_type(slotOf(type)));
  return type;
}

function rowsOf(chunk: Address): readonly Texts[] {
  const count = c.duckdb_data_chunk_get_size(chunk);
  const columns = Array.from({ length: c.duckdb_data_chunk_get_column_count(chunk) }, (_, i) => {
    const vector = c.duckdb_data_chunk_get_vector(chunk, i);
    return textsAt(c.duckdb_vector_get_data(vector), c.duckdb_vector_get_validity(vector), count);
  });
  return Array.from({ length: count }, (_, row) => columns.map((texts) => texts[row] ?? null));
}

const MESSAGE_CHARS_MAX = 1000;

function refusalOf(message: string, { memoryBytesMax, spillBytesMax }: SqlEngine): Refusal {
  // These errors quote the statement's own texts, which can say anything.
  const own = /^(?:Invalid Input|Conversion|Binder|Catalog|Parser) Error/.test(message)
    ? ""
    : message;
  if (/max_temp_directory_size|^IO Error.*No space left/s.test(own))
    return statementTooLarge("spill_bytes", spillBytesMax);
  if (
    /^(?:[^:]*: )?Out of Memory Error|^(?:[^:]*: )?(?:failed to (?:pin|allocate)|could not allocate)/.test(
      own,
    )
  )
    return statementTooLarge("memory_bytes", memoryBytesMax);
  // The rest quotes the rewritten statement, or lists every overload of a function.
  const [cause = ""] = message.split(/\s*\n\s*(?:LINE \d|Candidate (?:functions|macros))/, 1);
  return refuse(
    "invalid_sql",
    withoutSettings(cause.replaceAll(/\s*\n\s*/g, " ")).slice(0, MESSAGE_CHARS_MAX),
  );
}

/** Cuts a message before the sentence that advises a setting or an extension, since a statement can use neither. */
function withoutSettings(message: string): string {
  const advice =
    /(?<=[.!?] )(?:(?![.!?] ).)*?\b(?:(?:SET|INSTALL|LOAD) [a-z_]+|[Pp]lease try installing)/.exec(
      message,
    );
  return message.slice(0, advice?.index).trimEnd();
}
