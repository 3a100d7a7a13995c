'use strict';
// Runs oidc-provider. Each line of standard input is a configuration that replaces the last one,
// and is answered with the port.
const http = require('node:http');
const readline = require('node:readline');

/**
 * @typedef {{id: string, secret: string, scope: string, seconds: number, redirects: string[] | null}} Client
 * @typedef {{issuer: string, keys: object[], clients: Client[], accounts: Record<string, object> | null}} Settings
 */

/**
 * @param {Settings} settings
 * @returns {object} the configuration of oidc-provider
 */
function configure(settings) {
  const own = (client) => settings.clients.find((c) => c.id === client.clientId);
  const lifetime = (_ctx, _token, client) => own(client).seconds;
  return {
    jwks: { keys: settings.keys },
    cookies: { keys: ['a key of the tests'] },
    clients: settings.clients.map((c) => ({
      client_id: c.id,
      ...(c.secret ? { client_secret: c.secret } : { token_endpoint_auth_method: 'none' }),
      grant_types: c.redirects ? ['authorization_code', 'refresh_token'] : ['client_credentials'],
      response_types: c.redirects ? ['code'] : [],
      redirect_uris: c.redirects ?? [],
    })),
    ttl: { AccessToken: lifetime, ClientCredentials: lifetime, IdToken: 600, RefreshToken: 3600, Interaction: 600, Session: 3600, Grant: 3600 },
    pkce: { required: () => true },
    issueRefreshToken: () => true,
    findAccount: (_ctx, sub) => ({ accountId: sub, claims: () => ({ sub }) }),
    extraTokenClaims: (_ctx, token) => settings.accounts?.[token.accountId],
    features: {
      clientCredentials: { enabled: true },
      resourceIndicators: {
        defaultResource: () => 'urn:rabbitmq',
        useGrantedResource: () => true,
        getResourceServerInfo: (_ctx, _resource, client) => ({ scope: own(client).scope, audience: 'rabbitmq', accessTokenFormat: 'jwt' }),
      },
    },
  };
}

/** @returns {Promise<void>} */
async function main() {
  const { default: Provider } = await import(process.argv[2]);
  let handle;
  const server = http.createServer((request, response) => handle(request, response));
  await new Promise((resolve) => { server.listen(0, '127.0.0.1', resolve); });
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const settings = JSON.parse(line);
    handle = new Provider(settings.issuer, configure(settings)).callback();
    console.log(`port ${server.address().port}`);
  }
  process.exit(0);
}

main();
