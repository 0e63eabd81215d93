/**
 * Copies the version in package.json to the files that can't read it from there. `npm version` runs this.
 *
 *   node tools/sync-version.js [--check]     change nothing, and exit with 1 if a copy differs
 */
import { readFileSync, writeFileSync } from 'node:fs';

const root = new URL('..', import.meta.url);
/** @type {{ version: string }} */
const { version } = JSON.parse(readFileSync(new URL('package.json', root), 'utf8'));

const MAVEN = /<artifactId>holdfast-\w+<\/artifactId>\s*<version>/;
const IMAGE_TAG = /holdfast, newTag: /;
const ARTIFACT = /holdfast(?:-[a-z]+)?[-:]/;

/** @type {Record<string, RegExp>} what precedes each copy in a file */
const COPIES = {
  Dockerfile: /image\.version="/,
  'README.md': ARTIFACT,
  'bench/alternatives/clients/java/pom.xml': MAVEN,
  'clients/go/version.go': /Version = "/,
  'clients/java/holdfast-client/pom.xml': MAVEN,
  'clients/java/holdfast-junit/pom.xml': MAVEN,
  'clients/java/holdfast-opentelemetry/pom.xml': MAVEN,
  'clients/java/holdfast-shedlock/pom.xml': MAVEN,
  'clients/java/holdfast-spring-integration/pom.xml': MAVEN,
  'clients/java/pom.xml': MAVEN,
  'clients/python/pyproject.toml': /^version = "/,
  'deploy/helm/Chart.yaml': /^(?:version|appVersion): /,
  'deploy/kubernetes/outside-etcd/kustomization.yaml': IMAGE_TAG,
  'deploy/kubernetes/with-etcd/kustomization.yaml': IMAGE_TAG,
  'docs/guides/installing.md': ARTIFACT,
  'docs/guides/java.md': MAVEN,
  'docs/operating/deploy.md': ARTIFACT,
  'docs/operating/kubernetes.md': ARTIFACT,
  'docs/operating/upgrading.md': ARTIFACT,
  'package-lock.json': /"name": "holdfast",\s*"version": "/,
  'test/conformance/drivers/java/pom.xml': MAVEN,
  'test/conformance/drivers/java/telemetry/pom.xml': MAVEN,
};

/** @param {string} message */
function fail(message) {
  console.error(message);
  process.exitCode = 1;
}

// npm, Python and Maven each spell a prerelease differently.
if (!/^\d+\.\d+\.\d+$/.test(version)) throw new Error(`the version must be three numbers, not ${version}`);

for (const [path, before] of Object.entries(COPIES)) {
  const text = readFileSync(new URL(path, root), 'utf8');
  const pattern = new RegExp(`(?<before>${before.source})\\d+\\.\\d+\\.\\d+`, 'gm');
  if (!pattern.test(text)) fail(`${path} has no version where tools/sync-version.js expects one`);
  const synced = text.replace(pattern, `$<before>${version}`);
  if (synced === text) continue;
  if (process.argv.includes('--check')) fail(`${path} is not at ${version}: run node tools/sync-version.js`);
  else writeFileSync(new URL(path, root), synced);
}
