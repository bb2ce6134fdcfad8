// Figures and names in the tables and pages of hosts and pods. A figure that no source reports is a dash.
import '../../styles/hosts.css';
import { inUnit, type Unit } from '../../core/format';
import type { Labels } from '../../core/quote';
import { TENANT } from '../../model/readings';
import { Meter, Text, type Tone } from '../../parts/basics';

const SHARE_WARN = 0.8;
const SHARE_BAD = 0.9;

export const Dash = () => (
  <span class="dim" title="No source reports this figure.">
    –
  </span>
);

export const Amount = ({ value, unit }: { value?: number; unit: Unit }) =>
  value === undefined ? <Dash /> : <span>{inUnit(value, unit)}</span>;

export const toneOfShare = (share = 0): Tone => (share >= SHARE_BAD ? 'bad' : share >= SHARE_WARN ? 'warn' : 'plain');

/** `note` says what the share is a part of. */
export function Share({ share, label, note }: { share?: number; label: string; note?: string }) {
  if (share === undefined) return <Dash />;
  const tone = toneOfShare(share);
  return (
    <span class="share-cell">
      <span class="figure">
        <span class={tone === 'plain' ? undefined : `high ${tone}`}>{inUnit(share, 'share')}</span>
        <Meter share={share} tone={tone === 'plain' ? 'info' : tone} label={label} />
      </span>
      {note && <Note text={note} />}
    </span>
  );
}

export const Note = ({ text }: { text: string }) => (
  <span class="cell-note">
    <Text value={text} max={120} />
  </span>
);

export const placeText = (place: Labels): string[] =>
  Object.entries(place).flatMap(([name, value]) => (value ? `${name === TENANT ? 'tenant' : name}=${value}` : []));
