// Package elasticsearch takes the place of Elasticsearch's client in the Jaeger of the tests, which
// keeps its traces in memory. The real one has over 800 packages and takes an hour to compile on
// two cores.
//
// Guarantees: Jaeger compiles.
//
// Not guaranteed: any use of Elasticsearch.
//
// Concurrency: it has no state.
package elasticsearch
