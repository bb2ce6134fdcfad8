// Prints the lists and variables of Grafana's data source as JSON. Arguments: Grafana's URL, the uid, and the API of the lists.
import { getDefaultTimeRange } from "@grafana/data";
import { PrometheusDatasource } from "@grafana/prometheus";

const [server, uid, api] = process.argv.slice(2);
const VARIABLES = [
  "label_names(queue_length)",
  "label_values(queue)",
  "label_values(latency_bucket, le)",
  "metrics(queue.*)",
  "query_result(scalar(sum(queue_length)))",
  'queue_length{queue="slow"}',
];

async function main() {
  const settings = await (await fetch(`${server}/api/datasources/uid/${uid}`)).json();
  Object.assign(settings.jsonData, { seriesEndpoint: api === "series", enableSearchApi: api === "search" });
  const source = new PrometheusDatasource(settings);
  const { languageProvider: lists } = source;
  const range = getDefaultTimeRange();
  await source.init();
  await lists.start(range);
  const read = {
    exemplars: source.exemplarsAvailable,
    // The node adds metrics of its own from the spans.
    metrics: lists.retrieveMetrics().filter((name) => /^(latency|queue)/.test(name)).sort(),
    histograms: lists.retrieveHistogramMetrics().filter((name) => name.startsWith("latency")),
    help: lists.retrieveMetricsMetadata().queue_length.help,
  };
  for (const query of VARIABLES) {
    read[query] = (await source.metricFindQuery(query, { range })).map(({ text }) => text).sort();
  }
  const found = await lists.getSearchApiClient()?.searchMetricNames(range, "queue_lenght");
  read.search = found?.results.map(({ name }) => name) ?? null;
  console.log(JSON.stringify(read));
}

main();
