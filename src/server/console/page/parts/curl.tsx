// Shows and copies calls as `curl` commands.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { Call } from "../../../../client/mod.ts";
import { curlOf, wordsOf } from "../node.ts";
import { Icon } from "./icon.tsx";

const COPIED_MS = 1500;

/** Pages without TLS on another machine have no `navigator.clipboard`. */
function copy(text: string): void {
  const put = (event: ClipboardEvent): void => {
    event.clipboardData?.setData("text/plain", text);
    event.preventDefault();
  };
  document.addEventListener("copy", put, { once: true });
  document.execCommand("copy");
}

/** A small button that copies a call, or the call that a function builds at that moment. */
export function CopyCurl({
  call,
  isTerse = false,
}: {
  readonly call: Call | (() => Call) | string;
  readonly isTerse?: boolean;
}): VNode {
  const [said, setSaid] = useState("");
  const click = (): void => {
    try {
      copy(typeof call === "string" ? call : curlOf(typeof call === "function" ? call() : call));
      setSaid("Copied");
    } catch (error) {
      setSaid(wordsOf(error));
    }
    setTimeout(() => setSaid(""), COPIED_MS);
  };
  const label = typeof call === "string" ? "Copy the command" : "Copy as curl";
  return (
    <button type="button" class="curl" title={label} aria-label={label} onClick={click}>
      <Icon name={said === "Copied" ? "check" : "shell"} />
      {!isTerse && (said || (typeof call === "string" ? "Copy" : "curl"))}
    </button>
  );
}

/** A shell command, or the command for a call, with a button that copies it. */
export function Command({ call }: { readonly call: Call | string }): VNode {
  return (
    <div class="command">
      <code>{typeof call === "string" ? call : curlOf(call)}</code>
      <CopyCurl call={call} />
    </div>
  );
}
