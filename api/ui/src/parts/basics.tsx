// Small parts that all pages use.
import type { ComponentChildren } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { nowMs } from '../core/clock';
import { ago, cut, dateTime, visible } from '../core/format';
import { HttpError } from '../core/http';
import type { Loaded } from '../core/load';
import type { Labels } from '../core/quote';
import { resolve } from '../core/range';
import { useView } from '../core/view';

export type Tone = 'good' | 'warn' | 'bad' | 'info' | 'plain';

interface Parent {
  children?: ComponentChildren;
}

/** Users' text. Its direction does not reach the text around it, and its control characters are visible. */
export function Text({ value, max = 300 }: { value: string; max?: number }) {
  return <bdi title={value.length > max ? visible(cut(value, 4096)) : undefined}>{visible(cut(value, max))}</bdi>;
}

export function Card({
  title,
  tools,
  children,
  label,
}: Parent & { title?: ComponentChildren; tools?: ComponentChildren; label?: string }) {
  return (
    <section class="card" aria-label={label ?? (typeof title === 'string' ? title : undefined)}>
      {(title || tools) && (
        <header>
          {title && <h2>{title}</h2>}
          {tools && <div class="tools">{tools}</div>}
        </header>
      )}
      {children}
    </section>
  );
}

export function Notice({ tone, children }: Parent & { tone: Tone }) {
  return (
    <div class={`notice ${tone}`} role={tone === 'bad' ? 'alert' : 'status'}>
      {children}
    </div>
  );
}

/** One notice for each text. */
export function Notices({ tone, texts }: { tone: Tone; texts: (string | null | undefined)[] }) {
  const present = [...new Set(texts.flatMap((text) => text || []))];
  return (
    <>
      {present.map((text) => (
        <Notice key={text} tone={tone}>
          <Text value={text} max={2000} />
        </Notice>
      ))}
    </>
  );
}

export const Badge = ({ tone, children }: Parent & { tone: Tone }) => <span class={`badge ${tone}`}>{children}</span>;

export const Empty = ({ children }: Parent) => <p class="empty">{children}</p>;

const DAY_MS = 86_400_000;

/** The node refuses some queries over more than a day, whatever their text. */
function RangeAdvice() {
  const { startMs, endMs } = resolve(useView().range, nowMs());
  return endMs - startMs > DAY_MS ? (
    <p>
      If the time range is too long, choose a shorter one (parameter “from”). By default, searches cover 30 days of logs
      and 7 days of traces.
    </p>
  ) : null;
}

/** Shows the data of a load, or its error, or that it is under way. `parameter` is the one that holds the query. */
export function Result<T>({
  of,
  parameter,
  children,
}: {
  of: Loaded<T>;
  parameter?: string;
  children: (data: T) => ComponentChildren;
}) {
  if (of.error) {
    const isRefused = !(of.error instanceof HttpError && of.error.isPassing);
    return (
      <Notice tone="bad">
        {isRefused && parameter && <strong>The query in the parameter “{parameter}” has failed. </strong>}
        <Text value={of.error.message} max={2000} />
        {isRefused && <RangeAdvice />}
      </Notice>
    );
  }
  if (of.data === undefined) return of.loading ? <p class="empty loading">Loading…</p> : null;
  return (
    <div class="result" aria-busy={of.loading}>
      {children(of.data)}
    </div>
  );
}

export function Tabs({ label, tabs }: { label: string; tabs: { name: string; href: string; current: boolean }[] }) {
  return (
    <nav class="tabs" aria-label={label}>
      {tabs.map(({ name, href, current }) => (
        <a key={name} href={href} aria-current={current}>
          {name}
        </a>
      ))}
    </nav>
  );
}

export function Chips({ labels }: { labels: Labels }) {
  return (
    <span class="chips">
      {Object.entries(labels).map(([name, value]) => (
        <span class="chip" key={name}>
          <span class="dim">
            <Text value={name} max={80} />=
          </span>
          <Text value={value} max={120} />
        </span>
      ))}
    </span>
  );
}

const mayScroll = (value: string): boolean => value.length > 100 || value.includes('\n');

/** Names with their values, one pair in a row. */
export function Pairs({
  labels,
  stacked,
  tools,
}: {
  labels: Labels;
  stacked?: boolean;
  tools?: (name: string, value: string) => ComponentChildren;
}) {
  return (
    <dl class={stacked ? 'pairs stacked' : 'pairs'}>
      {Object.entries(labels).map(([name, value]) => (
        <div key={name}>
          <dt>
            <Text value={name} />
          </dt>
          <dd>
            <span tabIndex={mayScroll(value) ? 0 : undefined}>
              <Text value={value} max={65_536} />
            </span>
            {tools?.(name, value)}
          </dd>
        </div>
      ))}
    </dl>
  );
}

export function Meter({ share, tone = 'info', label }: { share: number; tone?: Tone; label: string }) {
  return <progress class={`meter ${tone}`} aria-label={label} value={Number.isFinite(share) ? share : 0} max={1} />;
}

export function Stat({ name, tone = 'plain', children }: Parent & { name: string; tone?: Tone }) {
  return (
    <div class={`stat ${tone}`}>
      <span class="dim">{name}</span>
      <strong>{children}</strong>
    </div>
  );
}

/** A time as its distance from now. Times before 1970 stand for "never" in Prometheus' API. */
export function Ago({ timeMs }: { timeMs: number | null | undefined }) {
  const { utc } = useView();
  if (!timeMs || timeMs < 0) return <span class="dim">never</span>;
  return (
    <span class="nowrap" title={dateTime(timeMs, utc)}>
      {ago(timeMs, nowMs())}
    </span>
  );
}

/** Without HTTPS the browser has no clipboard for scripts, so the button then copies what `select` has selected. */
export function CopyButton({ text, select }: { text: string; select(): void }) {
  const [copied, setCopied] = useState('');
  const copy = async () => {
    try {
      await navigator.clipboard.writeText(text);
      setCopied(text);
    } catch {
      select();
      if (document.execCommand('copy')) setCopied(text);
    }
  };
  return (
    <button type="button" onClick={copy}>
      {copied === text ? 'Copied' : 'Copy'}
    </button>
  );
}

export function Copyable({ text }: { text: string }) {
  const code = useRef<HTMLPreElement>(null);
  return (
    <div class="copyable">
      <pre ref={code}>{text}</pre>
      <CopyButton text={text} select={() => code.current && getSelection()?.selectAllChildren(code.current)} />
    </div>
  );
}

/** A line drawing on a grid of 16 by 16. */
export const Icon = ({ path }: { path: string }) => (
  <svg class="icon" viewBox="0 0 16 16" aria-hidden="true">
    <path d={path} />
  </svg>
);
