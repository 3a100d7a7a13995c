// Package witness reads and replaces one small value in Consul, etcd or an S3 bucket.
//
// Guarantees: Swap replaces the value only if the store still has the version that Get returned.
// Get is a linearizable read. An answer is read up to a fixed size, and one that is not of the
// store's form is an error. A Store contacts only the hosts of its URL: it follows no redirect,
// uses no proxy, and takes credentials only from the files that it is given. Those are read again
// for each request. Get succeeds if one address of one host works and is reached in time; a Swap is
// sent to one of them only. Check detects a store that ignores conditions, and addresses that lead
// to different stores. Probe detects a store that has begun to ignore conditions, or is too slow.
//
// Not guaranteed: the outcome of a Swap that returns another error than ErrConflict; the write may
// still take effect later. That a store which passes Check never loses an acknowledged write.
//
// Concurrency: a Store is safe from any goroutine.
package witness
