// Avro's primitive types, and the logical types that annotate them.

/** Avro's primitive types. */
export type Primitive =
  "null" | "boolean" | "int" | "long" | "float" | "double" | "bytes" | "string";

/** An Avro logical type, such as `decimal`, which annotates an underlying type. */
export type Logical =
  | { readonly kind: "decimal"; readonly scale: number }
  /** A foreign type whose value stays as it is. `caveat` follows the name of its field in a warning. */
  | { readonly kind: "caveat"; readonly caveat: string }
  | {
      readonly kind:
        | "big-decimal"
        | "uuid"
        | "date"
        | "time-millis"
        | "time-micros"
        | "timestamp-millis"
        | "local-timestamp-millis"
        | "timestamp-micros"
        | "timestamp-nanos"
        | "local-timestamp-micros"
        | "local-timestamp-nanos"
        | "duration";
    };
