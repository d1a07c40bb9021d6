// The question for a token.

import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { setToken, wordsOf } from "../node.ts";
import { valuesOf } from "./action.tsx";
import { Field } from "./field.tsx";
import { Card } from "./layout.tsx";

/** The form. @param cancel Goes back to the present token, if there is one that works. */
export function TokenForm({
  notice,
  done,
  cancel,
}: {
  readonly notice: string;
  readonly done: () => void;
  readonly cancel: (() => void) | undefined;
}): VNode {
  const [error, setError] = useState(notice);
  const form = useRef<HTMLFormElement>(null);
  useEffect(() => form.current?.querySelector("input")?.focus(), []);
  const submit = (event: Event): void => {
    event.preventDefault();
    setToken(valuesOf(form.current)["token"] ?? "").then(done, (failure: unknown) =>
      setError(wordsOf(failure)),
    );
  };
  return (
    <div class="entrance">
      <Card title="Open the console">
        <form ref={form} onSubmit={submit}>
          <Field
            label="Token"
            name="token"
            type="password"
            isRequired
            hint="A token of RF_BEARER_TOKENS, a user's secret, or the text of a container's /data/generated-token. This browser keeps it until you sign out."
          />
          {error !== "" && (
            <p class="notice" role="alert">
              {error}
            </p>
          )}
          <footer>
            {cancel && (
              <button type="button" onClick={cancel}>
                Cancel
              </button>
            )}
            <button type="submit" class="primary">
              Open
            </button>
          </footer>
        </form>
      </Card>
    </div>
  );
}
