// Package longlock has a mutex that may be held across timers and network calls.
//
// Guarantees: a goroutine that waits for the mutex waits on a channel. Under testing/synctest, time
// therefore advances while it waits, which is not true of a sync.Mutex.
//
// Not guaranteed: the speed of a sync.Mutex. Use that for critical sections that never wait.
//
// Concurrency: any goroutine may lock and unlock.
package longlock
