/**
 * The configuration and zone for gdnsd 3. Known networks get the nearest region. Other clients are spread
 * over the regions by share. A region whose `/readyz` fails is removed from the responses.
 */
import type { RegionAddresses, RegionsFile } from './regions-file.ts';

/** The resource for clients that are near no region. No region can have this name. */
const ANYWHERE = 'any_region';

/** In seconds. A failed region is removed from the responses within 6 s. */
const CHECK = 'interval => 2, timeout => 1, down_thresh => 2, ok_thresh => 2, up_thresh => 2';

export function gdnsdConfig({ name, port, tls, regions }: RegionsFile): string {
  // gdnsd can't check an HTTPS URL, only that the port accepts connections.
  const check = tls
    ? `plugin => tcp_connect, port => ${port}`
    : `plugin => http_status, port => ${port}, url_path => /readyz, vhost => ${name}`;
  const networks = regions.flatMap((region) =>
    region.networks.map((network) => `          ${network} => [${region.name}, ${ANYWHERE}]`),
  );
  return `service_types => {
  holdfast => { ${check}, ${CHECK} }
}
plugins => {
  weighted => {
    service_types => holdfast
    # Keep using the healthy addresses, however few are left.
    up_thresh => 0.001
    ${ANYWHERE} => {
${regions
  .filter(({ share }) => share > 0)
  .map(weightsOf)
  .join('\n')}
    }
  }
  geoip => {
    maps => {
      holdfast => {
        datacenters => [${[ANYWHERE, ...regions.map((region) => region.name)].join(', ')}]
        nets => {
${networks.join('\n')}
        }
      }
    }
    resources => {
      holdfast => {
        map => holdfast
        service_types => holdfast
        dcmap => {
          ${ANYWHERE} => %weighted!${ANYWHERE}
${regions.map((region) => `          ${region.name} => [${region.addresses.join(', ')}]`).join('\n')}
        }
      }
    }
  }
}
`;
}

/** A group's weight is the sum of its addresses' weights, so the region's share is divided among them. */
function weightsOf({ name, addresses, share }: RegionAddresses): string {
  const weight = Math.ceil((share * 1_000) / addresses.length);
  const all = addresses.map((address, i) => `a${i} => [${address}, ${weight}]`);
  return `      ${name} => { ${all.join(', ')} }`;
}

/** `<region>.<name>` always resolves to that region. */
export function gdnsdZone({ ttl, servers, regions }: RegionsFile): string {
  const names = Object.keys(servers);
  return [
    `@ ${ttl} SOA ${names[0]} hostmaster 1 7200 1800 259200 ${ttl}`,
    ...names.map((name) => `@ NS ${name}`),
    ...names.map((name) => `${name} A ${servers[name]}`),
    `@ ${ttl} DYNA geoip!holdfast`,
    ...regions.map(({ name }) => `${name} ${ttl} DYNA geoip!holdfast/${name}`),
    '',
  ].join('\n');
}
