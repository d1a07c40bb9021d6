// The controls of forms, and the search box of lists.

import type { VNode } from "preact";
import { useId, useState } from "preact/hooks";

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

/** A box that narrows a list when the user presses Enter or clears it. */
export function Search({
  label,
  value = "",
  onSearch,
}: {
  readonly label: string;
  readonly value?: string | undefined;
  readonly onSearch: (text: string) => void;
}): VNode {
  const [typed, setTyped] = useState({ over: value, text: value });
  const text = typed.over === value ? typed.text : value;
  return (
    <input
      type="search"
      class="search"
      aria-label={label}
      placeholder={label}
      value={text}
      onInput={({ currentTarget }) => {
        setTyped({ over: value, text: currentTarget.value });
        if (currentTarget.value === "") onSearch("");
      }}
      onKeyDown={({ key, currentTarget }) => key === "Enter" && onSearch(currentTarget.value)}
    />
  );
}
