// @ts-nocheck
// A certified provider of OpenID Connect: `node provider.js OPTIONS.json`. Whoever types a name is that user.
// The part of a name before the first dot is the user's group.
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';

const { module, url, callback, secret, keys, conformIdTokenClaims } = JSON.parse(readFileSync(process.argv[2], 'utf8'));
const { default: Provider } = await import(module);

const provider = new Provider(url, {
  jwks: { keys },
  conformIdTokenClaims,
  clients: [
    { client_id: 'trine', client_secret: secret, redirect_uris: [callback] },
    { client_id: 'agent', client_secret: 'agent', grant_types: ['client_credentials'], response_types: [] },
  ],
  claims: { email: ['email', 'email_verified'], profile: ['groups'] },
  pkce: { required: () => true },
  enabledJWA: { idTokenSigningAlgValues: ['RS256'] },
  features: {
    devInteractions: { enabled: false },
    clientCredentials: { enabled: true },
    resourceIndicators: {
      getResourceServerInfo: (_, resource) => ({
        scope: '',
        audience: 'trine',
        accessTokenFormat: 'jwt',
        jwt: { sign: { alg: resource.replace('urn:', '') } },
      }),
    },
  },
  ttl: { ClientCredentials: 3600 },
  findAccount: (_, sub) => ({
    accountId: sub,
    claims: () => ({ sub, email: `${sub}@example.org`, email_verified: true, groups: [sub.split('.')[0]] }),
  }),
});

async function interact(request, response) {
  const { params } = await provider.interactionDetails(request, response);
  const accountId = new URL(request.url, url).searchParams.get('user');
  if (!accountId) {
    response.setHeader('content-type', 'text/html');
    return response.end('<link rel="icon" href="data:,"><form><label>User <input name="user"></label></form>');
  }
  if (accountId === 'blocked') {
    const refusal = { error: 'access_denied', error_description: '<script>alert(1)</script>' };
    return provider.interactionFinished(request, response, refusal);
  }
  const grant = new provider.Grant({ accountId, clientId: params.client_id });
  grant.addOIDCScope(params.scope);
  return provider.interactionFinished(request, response, {
    login: { accountId },
    consent: { grantId: await grant.save() },
  });
}

const others = provider.callback();
createServer((request, response) =>
  (request.url.startsWith('/interaction/') ? interact : others)(request, response),
).listen(new URL(url).port);
