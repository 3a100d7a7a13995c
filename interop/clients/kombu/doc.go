// Package kombu runs ordinary programs with the Python libraries kombu (over py-amqp) and Celery
// against the built broker.
//
// Guarantees: both are pinned releases from the Python package index, in a virtual environment that
// the test creates.
//
// Not guaranteed: other versions of the libraries or of Python; Celery's pools other than solo.
//
// Concurrency: each test runs its own processes.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package kombu
