// Prints the types of the node's JSON documents: `node documents.js`. A test of `api` keeps their source up to date.
import { readFileSync } from 'node:fs';
import openapiTS, { astToString } from 'openapi-typescript';

const source = JSON.parse(readFileSync(new URL('../openapi.json', import.meta.url), 'utf8'));
const types = await openapiTS(
  // The pages use no types of routes.
  { ...source, paths: {} },
  // A request may leave out a field that has a default.
  { rootTypes: true, rootTypesNoSchemaPrefix: true, defaultNonNullable: false },
);
process.stdout.write(`// Generated from api/openapi.json by \`.ci/ui --fix\`. Do not edit.\n${astToString(types)}`);
