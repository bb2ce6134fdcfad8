// Rows of names and values that the user can add, change and remove.
import type { Pair } from '../../model/rule-draft';

interface Props {
  legend: string;
  noun: 'label' | 'annotation';
  pairs: Pair[];
  onChange(pairs: Pair[]): void;
}

export function PairsInput({ legend, noun, pairs, onChange }: Props) {
  const row = ([name, value]: Pair, index: number) => {
    const title = `${noun} ${index + 1}`;
    const set = (pair: Pair) => onChange(pairs.with(index, pair));
    const valueProps = {
      'aria-label': `Value of ${title}`,
      placeholder: 'value',
      value,
      onInput: (event: { currentTarget: { value: string } }) => set([name, event.currentTarget.value]),
    };
    return (
      <div key={index}>
        <input
          aria-label={`Name of ${title}`}
          placeholder="name"
          required={value !== ''}
          value={name}
          onInput={(event) => set([event.currentTarget.value, value])}
        />
        {noun === 'annotation' ? <textarea rows={2} {...valueProps} /> : <input {...valueProps} />}
        <button type="button" aria-label={`Remove ${title}`} onClick={() => onChange(pairs.toSpliced(index, 1))}>
          ✕
        </button>
      </div>
    );
  };
  return (
    <fieldset class="pairs-input">
      <legend>{legend}</legend>
      {pairs.map(row)}
      <button type="button" onClick={() => onChange([...pairs, ['', '']])}>
        Add {noun}
      </button>
    </fieldset>
  );
}
