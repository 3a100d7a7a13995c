package core

import "github.com/understudy-mq/understudy/internal/feature"

// ExportedWithOldHashing reports whether the hashing exchanges in a definitions file use
// entry.HashingByQueueID without saying so. level is the feature level that the file states.
func ExportedWithOldHashing(level uint64) bool { return !feature.RabbitMQHashing.In(level) }
