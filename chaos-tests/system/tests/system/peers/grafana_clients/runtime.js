// A stand-in for @grafana/runtime. It sends the requests of a data source to the server in the first argument.
import { Observable } from "rxjs";

const server = process.argv[2];

function form(params) {
  const pairs = Object.entries(params ?? {}).flatMap(([name, values]) => [values].flat().map((value) => [name, value]));
  return new URLSearchParams(pairs.filter(([, value]) => value !== undefined));
}

// The package hides failed requests behind empty lists, so each one fails the run here.
function checked(response) {
  if (!response.ok) {
    console.error(`${response.url}: ${response.status}`);
    process.exitCode = 1;
  }
  return response;
}

export class DataSourceWithBackend {
  constructor({ uid }) {
    this.uid = uid;
    this.resources = `${server}/api/datasources/uid/${uid}/resources`;
  }

  async getResource(path, params) {
    return checked(await fetch(`${this.resources}/${path}?${form(params)}`)).json();
  }

  async postResource(path, params) {
    return checked(await fetch(`${this.resources}/${path}`, { method: "POST", body: form(params) })).json();
  }
}

async function readChunks({ url, params }, subscriber) {
  const { ok, status, body } = checked(await fetch(`${server}/${url}?${form(params)}`));
  for await (const data of body) {
    subscriber.next({ ok, status, data });
  }
  subscriber.complete();
}

export const getBackendSrv = () => ({
  chunked: (request) =>
    new Observable((subscriber) => void readChunks(request, subscriber).catch((error) => subscriber.error(error))),
});
export const getTemplateSrv = () => ({ replace: (text) => text });
export const getDataSourceSrv = () => ({});
export const isFetchError = () => false;
export const reportInteraction = () => {};
export const config = { featureToggles: {} };
