// The whole texts of a service's errors, with the operations and pods in which they occur.
import type { ComponentChildren } from 'preact';
import { spanMetrics } from '../../api/traces';
import { count } from '../../core/format';
import { useLoad } from '../../core/load';
import { useView } from '../../core/view';
import { type ErrorGroup, errorsOf } from '../../model/groups';
import { type Links, namespaceField, podField } from '../../model/links';
import { EXCEPTION, FAILED, narrowed, piped, spansOf } from '../../model/traceql';
import { Card, Notice, Result, Text } from '../../parts/basics';
import { type Column, Table } from '../../parts/table';
import { PodLinks } from './service-groups';

const SERIES_MAX = 500;
const NAMES_SHOWN = 3;
/** Longer texts, such as stack traces, are folded. */
const TEXT_LENGTH_SHOWN = 600;

export function Errors({ service, requests, links }: { service: string; requests: string; links?: Links }) {
  const { link } = useView();
  const failed = narrowed(spansOf(service), FAILED);
  const field = podField(links);
  const spaceField = namespaceField(links);
  const query = piped(
    failed,
    `count_over_time() by (statusMessage, ${EXCEPTION}, name, ${field}, ${spaceField}) | topk(${SERIES_MAX + 1})`,
  );
  const counts = useLoad([query], (ask) => spanMetrics(ask, query));
  const error = ({ texts, condition, operations, pods }: ErrorGroup) => (
    <div class="error-group">
      <Message text={texts.join('\n')} href={link('ui/traces', { q: narrowed(failed, condition) })} />
      <div class="group-name dim">
        <Names names={operations} />
        <Names
          names={pods.map(({ name }) => name)}
          after={(pod, index) => (
            <PodLinks links={links} service={service} pod={pod} namespace={pods[index]?.namespace} />
          )}
        />
      </div>
    </div>
  );
  const columns: Column<ErrorGroup>[] = [
    { name: 'Spans', look: 'number', cell: (group) => count(group.count) },
    { name: 'Error', look: 'wide', cell: error },
  ];
  const compare = <a href={link('ui/traces', { q: requests, show: 'failed' })}>Compare failed with good</a>;
  return (
    <Card title="Errors" tools={counts.data?.[0] && compare}>
      <Result of={counts}>
        {(found) => (
          <>
            {found.length > SERIES_MAX && (
              <Notice tone="warn">
                There are more than {SERIES_MAX} combinations of text, operation and pod. The rarest are left out.
                Choose a shorter range.
              </Notice>
            )}
            <Table
              rows={errorsOf(found, field, spaceField)}
              columns={columns}
              first={5}
              empty="No span has failed in this range."
            />
          </>
        )}
      </Result>
    </Card>
  );
}

function Message({ text, href }: { text: string; href: string }) {
  return (
    <>
      <a class="error-message" href={href}>
        <Text value={text || '(no message)'} max={TEXT_LENGTH_SHOWN} />
      </a>
      {text.length > TEXT_LENGTH_SHOWN && (
        <details>
          <summary>Whole text</summary>
          <p class="error-message">
            <Text value={text} max={text.length} />
          </p>
        </details>
      )}
    </>
  );
}

function Names({ names, after }: { names: string[]; after?(name: string, index: number): ComponentChildren }) {
  return (
    <>
      {names.slice(0, NAMES_SHOWN).map((name, index) => (
        <span key={index} class="group-name">
          <span class="chip">
            <Text value={name} max={80} />
          </span>
          {after?.(name, index)}
        </span>
      ))}
      {names.length > NAMES_SHOWN && <span>and {names.length - NAMES_SHOWN} more</span>}
    </>
  );
}
