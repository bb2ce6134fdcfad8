// An exception with its stack trace, at the full width of its place.
import { useRef } from 'preact/hooks';
import { cut, visible } from '../core/format';
import '../styles/exception.css';
import { CopyButton, Text } from './basics';

/** Characters of a stack trace that are drawn. The button copies all of them. */
const DRAWN_LENGTH_MAX = 65_536;
const CAPTION_LENGTH_MAX = 500;

/** Each of the three texts may be empty. */
export function Exception({ type, message, stack }: { type: string; message: string; stack: string }) {
  const figure = useRef<HTMLElement>(null);
  const heading = [type, message].filter(Boolean).join(': ');
  if (!heading && !stack) return null;
  // Most runtimes print the message in the stack trace. Go's has only frames.
  const whole = stack !== '' && stack.includes(message) ? stack : `${heading}\n${stack}`.trim();
  // Some programs put their stack trace into the message.
  const caption = cut(message.trim().split(/\r?\n/, 1)[0] ?? '', CAPTION_LENGTH_MAX);
  const body = caption === message.trim() ? stack : whole;
  const select = () => {
    const source = figure.current?.querySelector('pre') ?? figure.current?.querySelector('p');
    if (source) getSelection()?.selectAllChildren(source);
  };
  return (
    <figure class="exception" aria-label="Exception" ref={figure}>
      <figcaption class="small">
        <p>
          <strong>
            <Text value={type || 'Exception'} max={200} />
          </strong>
          {caption && ': '}
          <Text value={caption} max={caption.length} />
        </p>
        <CopyButton text={whole} select={select} />
      </figcaption>
      {body && (
        // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll a long stack trace
        <pre tabIndex={0}>
          {cut(body.trimEnd(), DRAWN_LENGTH_MAX)
            .split(/\r?\n/)
            .map((line) => visible(line))
            .join('\n')}
        </pre>
      )}
    </figure>
  );
}
