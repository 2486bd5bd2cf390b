/** An Express application with shared sessions and a shared rate limit. It sends its port to its parent. */
import { connect } from 'dtp-cluster';
import { RateLimitStore } from 'dtp-cluster/adapters/express-rate-limit';
import { SessionStore } from 'dtp-cluster/adapters/express-session';
import express from 'express';
import { rateLimit } from 'express-rate-limit';
import session from 'express-session';

const db = connect({ nodes: process.argv[2].split(','), timeoutMs: 60_000, connectTimeoutMs: 60_000 });
const app = express();
const limiter = rateLimit({
  windowMs: 3_600_000,
  limit: Number(process.argv[3]),
  store: new RateLimitStore(db, { prefix: 'rate-limit' }),
});

app.get('/limited', limiter, (_request, response) => response.end());
app.use(session({ secret: 'test', resave: false, saveUninitialized: false, store: new SessionStore(db) }));
app.get('/visit', (request, response) => response.json((request.session.visits = (request.session.visits ?? 0) + 1)));
app.get('/peek', (request, response) => response.json(request.session.visits ?? 0));
app.get('/logout', (request, response) => request.session.destroy(() => response.json(0)));

const server = app.listen(0, '127.0.0.1', () => process.send(server.address().port));
process.on('disconnect', () => process.exit());
