// Bundles frontend.js into the file in the first argument. NODE_PATH has Grafana's packages and esbuild.
const path = require("node:path");
const { build } = require("esbuild");

const modules = process.env.NODE_PATH;
// The package's index and its editors need a browser.
const withoutEditors = {
  name: "without editors",
  setup(build) {
    build.onLoad({ filter: /(Annotation|Variable)QueryEditor\.mjs$/ }, () => ({
      contents: "export const AnnotationQueryEditor = null, PromVariableQueryEditor = null;",
    }));
  },
};

build({
  entryPoints: [path.join(__dirname, "frontend.js")],
  outfile: process.argv[2],
  bundle: true,
  platform: "node",
  logLevel: "error",
  nodePaths: [modules],
  alias: {
    "@grafana/prometheus": path.join(modules, "@grafana/prometheus/dist/esm/datasource.mjs"),
    "@grafana/runtime": path.join(__dirname, "runtime.js"),
  },
  plugins: [withoutEditors],
}).catch(() => process.exit(1));
