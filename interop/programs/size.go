//go:build !interop

package programs

// takeOverNodes is how many nodes source and standby of TakeOver have: one in the run that a
// machine of two cores does all the time, three in `make interop`.
const takeOverNodes = 1

// ChannelsInTurn is how many channels each of eight goroutines of amqp091-go's own tests opens and
// closes: more than a connection has numbers for, and in `make interop` more than there are
// numbers.
const ChannelsInTurn = 500

// withProxies says whether the failover programs also run against proxies.
const withProxies = false
