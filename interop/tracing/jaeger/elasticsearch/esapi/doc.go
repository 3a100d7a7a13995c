// Package esapi has the one name of Elasticsearch's API that Jaeger needs to compile.
package esapi
