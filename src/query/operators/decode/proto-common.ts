// The `.proto` files that registries know without a reference, besides Protobuf's own: their types, without options.

const google = (file: string, types: string, ...imports: readonly string[]): [string, string] => [
  `google/type/${file}.proto`,
  `syntax = "proto3"; package google.type; ${imports.map((name) => `import "google/protobuf/${name}.proto";`).join("")} ${types}`,
];

/** Fields or enum values, numbered in their order. */
const numbered = (members: string, first: number): string =>
  members
    .split(", ")
    .map((member, i) => `${member} = ${first + i};`)
    .join(" ");

const message = (name: string, fields: string, more = ""): string =>
  `message ${name} { ${numbered(fields, 1)} ${more} }`;

const choice = (name: string, values: string): string => `enum ${name} { ${numbered(values, 0)} }`;

const DAY = "int32 year, int32 month, int32 day";
const TIME = "int32 hours, int32 minutes, int32 seconds, int32 nanos";
const ZONE =
  "oneof time_offset { google.protobuf.Duration utc_offset = 8; TimeZone time_zone = 9; }";
const PHONE = `${message("ShortCode", "string region_code, string number")} oneof kind { string e164_number = 1; ShortCode short_code = 2; } string extension = 3;`;

/** The texts of the files by their paths. */
export const COMMON_FILES: ReadonlyMap<string, string> = new Map([
  [
    "confluent/type/decimal.proto",
    `syntax = "proto3"; package confluent.type; ${message("Decimal", "bytes value, uint32 precision, int32 scale")}`,
  ],
  google(
    "calendar_period",
    choice(
      "CalendarPeriod",
      "CALENDAR_PERIOD_UNSPECIFIED, DAY, WEEK, FORTNIGHT, MONTH, QUARTER, HALF, YEAR",
    ),
  ),
  google(
    "color",
    message("Color", "float red, float green, float blue, google.protobuf.FloatValue alpha"),
    "wrappers",
  ),
  google("date", message("Date", DAY)),
  google(
    "datetime",
    message("DateTime", `${DAY}, ${TIME}`, ZONE) + message("TimeZone", "string id, string version"),
    "duration",
  ),
  google(
    "dayofweek",
    choice(
      "DayOfWeek",
      "DAY_OF_WEEK_UNSPECIFIED, MONDAY, TUESDAY, WEDNESDAY, THURSDAY, FRIDAY, SATURDAY, SUNDAY",
    ),
  ),
  google("decimal", message("Decimal", "string value")),
  google(
    "expr",
    message("Expr", "string expression, string title, string description, string location"),
  ),
  google("fraction", message("Fraction", "int64 numerator, int64 denominator")),
  google(
    "interval",
    message("Interval", "google.protobuf.Timestamp start_time, google.protobuf.Timestamp end_time"),
    "timestamp",
  ),
  google("latlng", message("LatLng", "double latitude, double longitude")),
  google("localized_text", message("LocalizedText", "string text, string language_code")),
  google("money", message("Money", "string currency_code, int64 units, int32 nanos")),
  google(
    "month",
    choice(
      "Month",
      "MONTH_UNSPECIFIED, JANUARY, FEBRUARY, MARCH, APRIL, MAY, JUNE, JULY, AUGUST, SEPTEMBER, OCTOBER, NOVEMBER, DECEMBER",
    ),
  ),
  google("phone_number", `message PhoneNumber { ${PHONE} }`),
  google(
    "postal_address",
    message(
      "PostalAddress",
      "int32 revision, string region_code, string language_code, string postal_code, string sorting_code, string administrative_area, string locality, string sublocality, repeated string address_lines, repeated string recipients, string organization",
    ),
  ),
  google("quaternion", message("Quaternion", "double x, double y, double z, double w")),
  google("timeofday", message("TimeOfDay", TIME)),
]);
