// Package esapi has the one name of Elasticsearch's API that Jaeger needs to compile.
//
// Guarantees: Jaeger compiles.
//
// Not guaranteed: any use of Elasticsearch.
//
// Concurrency: it has no state.
package esapi
