/** OpenAPI Generator, and the toolchains and HTTP libraries of the clients that it generates. */
import { mustRun, works } from '../../../src/cli/dev/programs/provide.ts';
import { provide } from '../../../src/cli/dev/programs/provisioner.ts';
import { cached, requireJava, requireTool } from '../../../src/cli/dev/programs/sources.ts';
import { aptInstall, installJavaInCi } from './apt.ts';
import { pinned } from './pinned.ts';
import { condaForge } from './sources.ts';

export const GENERATOR_VERSION = pinned('pom.xml', 'openapi-generator-cli');

/** Returns the path of its jar. */
export async function provideOpenApiGenerator(): Promise<string> {
  await installJavaInCi();
  await requireJava('java', '-version');
  const name = `openapi-generator-cli-${GENERATOR_VERSION}.jar`;
  const artifact = `org.openapitools:openapi-generator-cli:${GENERATOR_VERSION}`;
  const source = cached(name, 'downloading it with Maven', async (work) => {
    await mustRun('mvn', ['-q', 'dependency:copy', `-Dartifact=${artifact}`, '-DoutputDirectory=.'], work);
    return name;
  });
  return (await provide({ title: 'OpenAPI Generator', sources: [source] })).path;
}

/** Debian's interpreters find their libraries only where the packages install them. */
async function provideInterpreter(program: string, check: string[], packages: string[]): Promise<void> {
  if (await works(program, check)) return;
  if (process.getuid?.() !== 0) throw new Error(`install the packages ${packages.join(', ')}`);
  await aptInstall(...packages);
}

export function provideRuby(): Promise<void> {
  return provideInterpreter('ruby', ['-e', 'require "typhoeus"'], ['ruby', 'ruby-typhoeus']);
}

export function providePhp(): Promise<void> {
  const check = ['-r', 'require "GuzzleHttp/autoload.php"; mb_strlen(""); curl_init();'];
  return provideInterpreter('php', check, ['php-cli', 'php-curl', 'php-mbstring', 'php-guzzlehttp-guzzle']);
}

export function provideRust(): Promise<void> {
  return requireTool('cargo', '--version');
}

/** Returns the path of `dotnet`, which comes with the SDK and ASP.NET Core. */
export async function provideDotnet(): Promise<string> {
  const source = condaForge('dotnet', '../lib/dotnet/dotnet');
  return (await provide({ title: '.NET', sources: [source] })).path;
}
