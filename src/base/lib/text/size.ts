// Parses sizes such as `64MB` or `1.5GiB`.

const SIZE = /^(\d{1,16}(?:\.\d{1,9})?) ?(?:([kmgt])(b|ib?)|b)$/i;

/**
 * The whole bytes of a size with a unit; undefined if the text is not one. `MB` counts in steps of 1000, `MiB` and `Mi` in
 * steps of 1024. `64M` is refused, because it means one to Docker and the other to Kubernetes.
 */
export function sizeBytes(text: string): number | undefined {
  const [, count, prefix, ending = "b"] = SIZE.exec(text.trim().toLowerCase()) ?? [];
  if (count === undefined) return undefined;
  const steps = prefix === undefined ? 0 : "kmgt".indexOf(prefix) + 1;
  return Math.round(Number(count) * (ending === "b" ? 1000 : 1024) ** steps);
}
