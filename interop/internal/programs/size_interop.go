//go:build interop

package programs

// takeOverNodes is how many nodes primary and standby of TakeOver have.
const takeOverNodes = 3

// ChannelsInTurn is how many channels each of eight goroutines of amqp091-go's own tests opens and
// closes.
const ChannelsInTurn = 10000

// withProxies reports whether the failover programs also run against proxies.
const withProxies = true
