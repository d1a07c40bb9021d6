// The controls of forms, and the search box of lists.

import type { VNode } from "preact";
import { useId, useLayoutEffect, useState } from "preact/hooks";

/** A labelled control. Its first value stays what the user makes of it, also when the view is loaded again. */
export function Field({
  label,
  name,
  value = "",
  hint,
  type = "text",
  options,
  placeholder,
  isRequired = false,
  onChange,
}: {
  readonly label: string;
  readonly name: string;
  readonly value?: string | number | undefined;
  readonly hint?: string;
  readonly type?: "text" | "number" | "password" | "area" | "datetime-local";
  /** Makes it a choice: the labels by their values. */
  readonly options?: Readonly<Record<string, string>>;
  readonly placeholder?: string;
  readonly isRequired?: boolean;
  readonly onChange?: (text: string) => void;
}): VNode {
  const id = useId();
  const [text, setText] = useState(String(value));
  const common = {
    id,
    name,
    value: text,
    required: isRequired,
    "aria-describedby": hint && `${id}-hint`,
    onInput: (event: Event) => {
      const { value: now } = event.currentTarget as HTMLInputElement;
      setText(now);
      onChange?.(now);
    },
  };
  const typed = { ...common, placeholder, spellcheck: false, autocomplete: "off" };
  return (
    <div class={type === "area" ? "field area" : "field"}>
      <label for={id}>{label}</label>
      {options !== undefined ? (
        <select {...common}>
          {Object.entries(options).map(([option, words]) => (
            <option key={option} value={option}>
              {words}
            </option>
          ))}
        </select>
      ) : type === "area" ? (
        <textarea rows={7} {...typed} />
      ) : (
        <input type={type as "text"} {...typed} />
      )}
      {hint && <small id={`${id}-hint`}>{hint}</small>}
    </div>
  );
}

/** A box that narrows a list when the user presses Enter or clears it. It drops the spaces around its text, which phones add. */
export function Search({
  label,
  value = "",
  onSearch,
}: {
  readonly label: string;
  readonly value?: string | undefined;
  readonly onSearch: (text: string) => void;
}): VNode {
  const [text, setText] = useState(value);
  useLayoutEffect(() => setText(value), [value]);
  return (
    <input
      type="search"
      class="search"
      aria-label={label}
      placeholder={label}
      value={text}
      onInput={({ currentTarget }) => {
        setText(currentTarget.value);
        if (currentTarget.value === "") onSearch("");
      }}
      onKeyDown={({ key, currentTarget }) =>
        key === "Enter" && onSearch(currentTarget.value.trim())
      }
    />
  );
}
