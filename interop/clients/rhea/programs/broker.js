'use strict';
const rhea = require('rhea');

// The options of a connection to one of the addresses, the next one each time that rhea connects.
exports.options = function (...urls) {
  let next = 0;
  return {
    connection_details: () => {
      const { hostname, port, username, password } = new URL(urls[next++ % urls.length]);
      return { host: hostname, port, username, password };
    },
  };
};

// The outcome of a message that the sender sends: accepted, released or rejected.
exports.send = function (sender, message) {
  return new Promise((resolve) => {
    const delivery = sender.send(message);
    for (const outcome of ['accepted', 'released', 'rejected']) {
      sender.on(outcome, (context) => context.delivery === delivery && resolve(outcome));
    }
  });
};

exports.rhea = rhea;
