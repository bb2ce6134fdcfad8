// The picture of a tenant's bytes: a tile for each of the largest rows, striped if it is unread.
import type { UsageRow } from '../../api/usage';
import { cut, inUnit, visible } from '../../core/format';
import { type Box, sumOfShares, treemap } from '../../model/treemap';

const TILES_MAX = 40;
const SHARE_MIN = 0.002;
/** Width of the picture in heights, between those of a phone and of a wide screen. */
const ASPECT = 2;
const LOOKS = Object.entries({ warn: 'Unread', info: 'Read', plain: 'Other rows' });

const styleOf = ({ left, top, width, height }: Box) => ({
  left: `${left / ASPECT}%`,
  top: `${top}%`,
  width: `${width / ASPECT}%`,
  height: `${height}%`,
});

/** The keyboard skips the tiles, because the table has the same rows. */
export function Shares({ rows, onOpen }: { rows: UsageRow[]; onOpen(row: UsageRow): void }) {
  const largest = rows.filter(({ share }) => share >= SHARE_MIN).slice(0, TILES_MAX);
  if (largest.length === 0) return null;
  const rest = 1 - sumOfShares(largest);
  const items: { share: number; row?: UsageRow }[] = largest.map((row) => ({ share: row.share, row }));
  if (rest >= SHARE_MIN) items.push({ share: rest });
  const tiles = treemap(items, { left: 0, top: 0, width: 100 * ASPECT, height: 100 });
  return (
    <figure class="stack" aria-label="Shares of the bytes a day">
      <div class="shares">
        {tiles.map(([{ share, row }, box], index) => {
          const name = row ? `${row.signal} ${visible(cut(row.what, 120))}` : 'other rows';
          const percent = inUnit(share, 'share');
          const text = (
            <span>
              <strong>{percent}</strong> <bdi>{name}</bdi>
            </span>
          );
          if (!row)
            return (
              <div key="rest" class="share plain" style={styleOf(box)}>
                {text}
              </div>
            );
          const isUnread = row.last_read_ms === null;
          return (
            <button
              key={index}
              type="button"
              tabIndex={-1}
              class={isUnread ? 'share warn' : 'share info'}
              style={styleOf(box)}
              title={`${percent} ${name}, ${isUnread ? 'unread' : `read by ${row.read_by}`}`}
              onClick={() => onOpen(row)}
            >
              {text}
            </button>
          );
        })}
      </div>
      <figcaption class="legend">
        {LOOKS.map(([look, name]) => (
          <span key={look}>
            <span class={`swatch share ${look}`} />
            {name}
          </span>
        ))}
      </figcaption>
    </figure>
  );
}
