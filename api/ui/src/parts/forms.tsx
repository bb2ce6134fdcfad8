// Inputs whose values live in the address, and helpers for forms.
import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { change } from '../core/address';
import { useParam } from '../core/view';

/** Returns a handler that passes the fields of a form by name. Values of one name are joined by commas. */
export function onFields(handle: (field: (name: string) => string) => void) {
  return (event: Event) => {
    event.preventDefault();
    const data = new FormData(event.currentTarget as HTMLFormElement);
    handle((name) => data.getAll(name).join(',').trim());
  };
}

export function Field({ label, children }: { label: string; children: ComponentChildren }) {
  return (
    // biome-ignore lint/a11y/noLabelWithoutControl: the child is the control
    <label class="field">
      <span>{label}</span>
      {children}
    </label>
  );
}

const TYPING_MS = 150;

/** A text that narrows a list. The address follows after a pause, because browsers limit its changes. */
export function Filter({ parameter, label }: { parameter: string; label: string }) {
  const value = useParam(parameter);
  const [typed, setTyped] = useState(value);
  const timer = useRef(0);
  useLayoutEffect(() => setTyped(value), [value]);
  useLayoutEffect(() => () => clearTimeout(timer.current), []);
  const type = (text: string) => {
    setTyped(text);
    clearTimeout(timer.current);
    timer.current = window.setTimeout(() => change({ [parameter]: text }, true), TYPING_MS);
  };
  return (
    <input
      type="search"
      data-search
      aria-label={label}
      placeholder={label}
      value={typed}
      onInput={(event) => type(event.currentTarget.value)}
    />
  );
}

/** Returns the test of a filter: one of the texts has the words, whatever their case. */
export function useFilter(parameter: string): (...texts: string[]) => boolean {
  const words = useParam(parameter).toLowerCase();
  return (...texts) => !words || texts.some((text) => text.toLowerCase().includes(words));
}

/** A choice among values. The empty value stands for the default. */
export function Choice({
  parameter,
  label,
  options,
}: {
  parameter: string;
  label: string;
  options: [value: string, name: string][];
}) {
  const value = useParam(parameter);
  const isKnown = options.some(([option]) => option === value);
  return (
    <select aria-label={label} value={value} onChange={(event) => change({ [parameter]: event.currentTarget.value })}>
      {options.map(([option, name]) => (
        <option key={option} value={option}>
          {name}
        </option>
      ))}
      {!isKnown && <option value={value}>{value.slice(0, 40)}</option>}
    </select>
  );
}

/** A button for a step that cannot be taken back. It asks once more. */
export function Confirm({ name, question, onConfirm }: { name: string; question: string; onConfirm: () => void }) {
  const [asking, setAsking] = useState(false);
  const refusal = useRef<HTMLButtonElement>(null);
  useLayoutEffect(() => refusal.current?.focus(), [asking]);
  if (!asking)
    return (
      <button type="button" onClick={() => setAsking(true)}>
        {name}
      </button>
    );
  const confirm = () => {
    setAsking(false);
    onConfirm();
  };
  return (
    <span class="tools">
      {question}
      <button type="button" class="danger" onClick={confirm}>
        Yes
      </button>
      <button type="button" ref={refusal} onClick={() => setAsking(false)}>
        No
      </button>
    </span>
  );
}
