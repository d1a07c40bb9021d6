// Adds a copy button to each code block of a documentation page.

const SHOWN_MS = 1500;

for (const block of document.querySelectorAll("pre")) {
  const code = block.querySelector("code");
  if (code === null) continue;
  const button = document.createElement("button");
  button.type = "button";
  button.textContent = "Copy";
  button.addEventListener("click", () => {
    getSelection()?.selectAllChildren(code);
    // Copy with `execCommand`: the newer `navigator.clipboard` works only over HTTPS and on localhost.
    const isCopied = document.execCommand("copy");
    if (!isCopied) return;
    getSelection()?.removeAllRanges();
    button.textContent = "Copied";
    setTimeout(() => {
      button.textContent = "Copy";
    }, SHOWN_MS);
  });
  block.append(button);
}
