/** An application that features.long.test.ts runs with 0.3.0 and then with the current package. */
export function shopOf({ queue, saga, space }, charge, ship) {
  return {
    user: space('user', { by: { mail: (u) => u.mail, born: (u) => u.born }, unique: ['mail'] }),
    mails: queue('mails'),
    events: queue('events'),
    checkout: saga('checkout', [
      { name: 'charge', action: charge },
      { name: 'ship', action: ship },
    ]),
  };
}
