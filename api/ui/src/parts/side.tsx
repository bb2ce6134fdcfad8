// The panel beside a list, with the details of the selected item.
import type { ComponentChildren } from 'preact';
import { useEffect } from 'preact/hooks';
import { go } from '../core/address';

export function SidePanel({
  label,
  title,
  closeHref,
  children,
}: {
  label: string;
  title: ComponentChildren;
  closeHref: string;
  children: ComponentChildren;
}) {
  useEffect(() => {
    const close = (event: KeyboardEvent) => {
      if (event.key === 'Escape' && !event.defaultPrevented && !document.querySelector('dialog[open]')) go(closeHref);
    };
    addEventListener('keydown', close);
    return () => removeEventListener('keydown', close);
  }, [closeHref]);
  return (
    <aside class="card side" aria-label={label}>
      <header>
        <h2>{title}</h2>
        <a class="button quiet" href={closeHref} aria-label="Close" title="Close (Esc)">
          ✕
        </a>
      </header>
      {children}
    </aside>
  );
}
