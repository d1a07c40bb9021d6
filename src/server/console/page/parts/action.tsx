// Everything that changes something: buttons, forms and the dialogs that ask first. Each is one call, which can be copied as `curl`.

import type { ComponentChildren, VNode } from "preact";
import { useContext, useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import type { Call } from "../../../../client/mod.ts";
import { refreshAll } from "../loading.ts";
import { unmarked, withNames } from "../names.ts";
import { ask, type Fields } from "../node.ts";
import { sendOnce } from "../once.ts";
import { failureOf, type Labels, refusalOf } from "../refusals.ts";
import { type Right, type Subject, SubjectContext, useMay } from "../rights.ts";
import { Command, CopyCurl } from "./curl.tsx";
import "./double-clicks.ts";
import { Words } from "./words.tsx";

/** The values of a form's controls, by their names. */
export type Values = Readonly<Record<string, string | undefined>>;

const TOAST_MS = 6000;
let showToast: (toast: { readonly text: string; readonly isBad: boolean }) => void = () =>
  undefined;

/** Tells the user of an outcome. */
export const tell = (text: string, isBad = false): void => showToast({ text, isBad });

/** The place where the outcome of an action appears, also when its button is gone by then. */
export function Toast(): VNode {
  const [toast, setToast] = useState({ text: "", isBad: false });
  showToast = setToast;
  useEffect(() => {
    const timer = setTimeout(() => toast.text && setToast({ text: "", isBad: false }), TOAST_MS);
    return () => clearTimeout(timer);
  }, [toast]);
  return (
    <output class={toast.isBad ? "toast bad" : "toast"}>
      <Words>{toast.text}</Words>
    </output>
  );
}

/** A modal dialog. It is open while it is rendered. */
export function Dialog({
  title,
  onClose,
  children,
}: {
  readonly title: string;
  readonly onClose: () => void;
  readonly children: ComponentChildren;
}): VNode {
  const dialog = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const [element, opener] = [dialog.current, document.activeElement];
    element?.showModal();
    return () => {
      element?.close();
      if (opener instanceof HTMLElement) opener.focus();
    };
  }, []);
  return (
    <dialog ref={dialog} aria-label={unmarked(title)} onCancel={onClose}>
      <h2>
        <Words>{title}</Words>
      </h2>
      {children}
    </dialog>
  );
}

interface ActionProps {
  readonly label: string;
  /** The right that the call needs. Without it, the action is not offered. */
  readonly needs: Right;
  /** On what it needs the right. Default: what the open view shows. */
  readonly on?: Subject;
  /** Builds the call from the form's values. It may throw an error that names a wrong value. */
  readonly call: (values: Values) => Call;
  /** Makes the call, if one request is not enough. */
  readonly send?: (call: Call, values: Values) => Promise<Fields>;
  /** Runs after a success, and returns what the user is told. */
  readonly done: (reply: Fields, values: Values) => string;
  /** For a destructive action: what will be lost, or undefined if these values lose nothing. The user is asked first. It may ask the node for counts. */
  readonly warning?:
    | string
    | ((values: Values) => string | undefined | Promise<string | undefined>);
  /** What a refusal calls the parameters of the call. */
  readonly labels?: Labels;
}

/** Makes an action's call unless one is under way. */
function useRun(
  { call, send = ask, done, labels }: ActionProps,
  failed: (words: string) => void,
  succeeded?: () => void,
) {
  const [isBusy, setBusy] = useState(false);
  const running = useRef(false);
  const { name, group } = useContext(SubjectContext);
  const run = async (values: Values): Promise<void> => {
    if (running.current) return;
    running.current = true;
    setBusy(true);
    showToast({ text: "", isBad: false });
    try {
      const reply = await sendOnce(call(values), (keyed) => send(keyed, values));
      showToast({ text: done(reply, values), isBad: false });
      succeeded?.();
    } catch (error) {
      const typed = [values["topic"], values["name"], values["group"]];
      failed(withNames(failureOf(error, labels), [...typed, name, group]));
    }
    running.current = false;
    setBusy(false);
    refreshAll();
  };
  return { isBusy, run: (values: Values): void => void run(values) };
}

/** Asks whether a destructive call should be made. */
export const Question = ({
  refusal = "Cancel",
  label,
  warning,
  call,
  answer,
}: {
  readonly label: string;
  readonly warning: string;
  readonly refusal?: string;
  readonly call?: Call;
  readonly answer: (isSure: boolean) => void;
}): VNode => (
  <Dialog title={`${label}?`} onClose={() => answer(false)}>
    <p>
      <Words>{warning}</Words>
    </p>
    {call && <Command call={call} />}
    <footer>
      <button type="button" autofocus onClick={() => answer(false)}>
        {refusal}
      </button>
      <button type="button" class="primary danger" onClick={() => answer(true)}>
        {label}
      </button>
    </footer>
  </Dialog>
);

/** Holds back a destructive action until the user has agreed. What was shown is what is sent, even if the view has changed since. */
function useQuestion(props: ActionProps, failed: (words: string) => void, succeeded?: () => void) {
  const [asked, setAsked] = useState<{ warning: string; call: Call; values: Values }>();
  const call = asked === undefined ? props.call : (): Call => asked.call;
  const { isBusy, run } = useRun({ ...props, call }, failed, succeeded);
  const [isCounting, setCounting] = useState(false);
  const begin = async (values: Values): Promise<void> => {
    if (isCounting || isBusy) return;
    setCounting(true);
    try {
      const { warning: given } = props;
      const warning = typeof given === "function" ? await given(values) : given;
      if (warning === undefined) run(values);
      else setAsked({ warning, call: props.call(values), values });
    } catch (error) {
      failed(refusalOf(error));
    }
    setCounting(false);
  };
  const answer = (isSure: boolean): void => {
    if (isSure) run(asked?.values ?? {});
    setAsked(undefined);
  };
  const question = asked && <Question label={props.label} {...asked} answer={answer} />;
  return {
    isBusy: isBusy || isCounting,
    begin: (values: Values): void => void begin(values),
    question,
  };
}

/** A button that makes one call. */
export function Action(props: ActionProps & { readonly isPrimary?: boolean }): VNode | null {
  const { isBusy, begin, question } = useQuestion(props, (text) =>
    showToast({ text, isBad: true }),
  );
  if (!useMay(props.needs, props.on)) return null;
  const variant = props.isPrimary ? "primary" : props.warning === undefined ? "" : "danger";
  return (
    <span class="action">
      <button type="button" class={variant} aria-disabled={isBusy} onClick={() => begin({})}>
        {props.label}
      </button>
      {props.warning === undefined && <CopyCurl call={() => props.call({})} isTerse />}
      {question}
    </span>
  );
}

/** The controls that hold names. Spaces around a name are invisible, and phones add them. */
const NAMES = ["topic", "group", "name", "namespace", "letters"];

/** The values of a form. Keys, values and a text area's line ends stay as they were typed. */
export const valuesOf = (form: HTMLFormElement | null): Values =>
  Object.fromEntries(
    Array.from(new FormData(form ?? undefined), ([name, text]) => [
      name,
      NAMES.includes(name) ? String(text).trim() : String(text),
    ]),
  );

/** Controls that together make one call. A token without the right sees them, but cannot change them. */
export function Form(
  props: ActionProps & { readonly children: ComponentChildren; readonly onClose?: () => void },
): VNode {
  const { label, children, onClose } = props;
  const form = useRef<HTMLFormElement>(null);
  const [error, setError] = useState("");
  const { isBusy, begin, question } = useQuestion(props, setError, onClose);
  const may = useMay(props.needs, props.on);
  // In a form that is taller than the window, the error may be out of sight.
  useEffect(() => {
    form.current?.querySelector("[role=alert]")?.scrollIntoView({ block: "center" });
  }, [error]);
  const submit = (event: Event): void => {
    event.preventDefault();
    setError("");
    begin(valuesOf(form.current));
  };
  return (
    <form ref={form} onSubmit={submit}>
      <fieldset disabled={!may}>{children}</fieldset>
      {error !== "" && (
        <p class="notice" role="alert">
          <Words>{error}</Words>
        </p>
      )}
      <footer>
        {may && <CopyCurl call={() => props.call(valuesOf(form.current))} />}
        {onClose && (
          <button type="button" onClick={onClose}>
            Cancel
          </button>
        )}
        {may && (
          <button type="submit" class="primary" aria-disabled={isBusy}>
            {label}
          </button>
        )}
      </footer>
      {question}
    </form>
  );
}

/** A button that opens a form in a dialog. @param opener The words of the button. @param onOpen Resets what the fields keep outside the dialog. */
export function FormButton(
  props: ActionProps & {
    readonly opener: string;
    readonly onOpen?: () => void;
    readonly isPrimary?: boolean;
    readonly children: ComponentChildren;
  },
): VNode | null {
  const [isOpen, setOpen] = useState(false);
  if (!useMay(props.needs, props.on)) return null;
  const open = (): void => {
    props.onOpen?.();
    setOpen(true);
  };
  const close = (): void => setOpen(false);
  return (
    <>
      <button type="button" class={props.isPrimary ? "primary" : ""} onClick={open}>
        {props.opener}
      </button>
      {isOpen && (
        <Dialog title={props.opener} onClose={close}>
          <Form {...props} onClose={close} />
        </Dialog>
      )}
    </>
  );
}
