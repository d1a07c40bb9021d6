// The address of the project's repository. Everything in a release that names an address takes it from here.

/** `AYDER_REPOSITORY`, such as `https://HOST/OWNER/NAME`; undefined if it is not set. @throws Error if it has another form. */
export function repositoryAddress(): string | undefined {
  const address = process.env["AYDER_REPOSITORY"]?.replace(/(\.git)?\/?$/, "");
  if (address === undefined || address === "") return undefined;
  if (!/^https:\/\/[\w.:-]+(\/[\w.-]+)+$/.test(address))
    throw new Error(`AYDER_REPOSITORY is ${address}, but must be like https://HOST/OWNER/NAME`);
  return address;
}
