// express-session with connect-redis. A visitor's session must survive the loss of the web server
// and of the leader, and must end when the visitor logs out.
'use strict';

const express = require('express');
const session = require('express-session');
const {createClient} = require('redis');
const {assert, run, url, whileLeaderIsLost} = require('./scenario');

async function startSite() {
  const {RedisStore} = await import('connect-redis');
  const client = await createClient({url}).on('error', () => {}).connect();
  const store = new RedisStore({client, prefix: 'site:', ttl: 600});
  const site = express();
  site.use(session({store, secret: 'a secret of the test', resave: false, saveUninitialized: false}));
  site.get('/visit', (request, response) => {
    request.session.visits = (request.session.visits || 0) + 1;
    request.session.save((error) => error ? response.status(503).end() : response.json(request.session.visits));
  });
  site.get('/logout', (request, response) => request.session.destroy(() => response.json('bye')));
  const server = await new Promise((resolve) => {
    const listening = site.listen(0, '127.0.0.1', () => resolve(listening));
  });
  return {client, store, server, port: server.address().port};
}

class Visitor {
  async get(site, path) {
    const headers = this.cookie ? {cookie: this.cookie} : {};
    const response = await fetch(`http://127.0.0.1:${site.port}${path}`, {headers});
    const cookie = response.headers.get('set-cookie');
    if (cookie) this.cookie = cookie.split(';')[0];
    assert.equal(response.status, 200);
    return response.json();
  }
}

run(async () => {
  const first = await startSite();
  const visitors = [new Visitor(), new Visitor()];
  assert.equal(await visitors[0].get(first, '/visit'), 1);
  assert.equal(await visitors[0].get(first, '/visit'), 2);
  assert.equal(await visitors[1].get(first, '/visit'), 1);
  const [key] = await first.client.keys('site:*');
  const ttl = await first.client.ttl(key);
  assert.ok(ttl > 500 && ttl <= 600, `${ttl} s`);
  assert.equal(await first.store.length(), 2);

  const second = await startSite();
  first.server.close();
  assert.equal(await visitors[0].get(second, '/visit'), 3);
  assert.equal(await visitors[1].get(second, '/logout'), 'bye');
  assert.equal(await second.store.length(), 1);
  assert.equal((await second.store.all())[0].visits, 3);

  const seen = await whileLeaderIsLost(() => visitors[0].get(second, '/visit'));
  assert.ok(seen.every((visits, i) => visits > (i ? seen[i - 1] : 3)), 'visits are forgotten');
  await second.store.clear();
  assert.equal(await second.store.length(), 0);
  assert.equal(await visitors[0].get(second, '/visit'), 1);
});
