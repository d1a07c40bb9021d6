// The manual page `ayder(1)` for packages, made from the commands that the program knows.

/** The page in troff. @param commands The output of `ayder help --json`. */
export function manualPage(
  version: string,
  commands: Readonly<Record<string, { readonly summary: string }>>,
): string {
  const list = Object.entries(commands).flatMap(([name, { summary }]) => [
    ".TP",
    `.B ayder ${plain(name)}`,
    plain(summary),
  ]);
  return `.TH AYDER 1 "" "Ayder ${version}" "User Commands"
.SH NAME
ayder \\- durable event log over HTTP
.SH SYNOPSIS
.B ayder
[\\fICOMMAND\\fR] [\\fIOPTION\\fR]...
.SH DESCRIPTION
Without a command,
.B ayder
runs a node.
.B ayder help
.I COMMAND
explains a command and its options.
.SH COMMANDS
${list.join("\n")}
.SH FILES
.TP
.I /etc/ayder/ayder.toml
Settings of the service
.TP
.I /var/lib/ayder
Data of the service
.SH SEE ALSO
.B ayder docs tutorial
prints the tutorial. A running node shows all pages at http://localhost:1109/docs.
`;
}

/** Escapes the characters that have a meaning in troff. */
const plain = (text: string): string => text.replaceAll("\\", "\\e").replaceAll("-", "\\-");
