package longlock

import "sync"

// Mutex is a mutual exclusion lock. The zero value is unlocked.
type Mutex struct {
	once sync.Once
	held chan struct{} // has one element while the mutex is locked
}

func (m *Mutex) channel() chan struct{} {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	return m.held
}

// Lock waits until the mutex is free, and locks it.
func (m *Mutex) Lock() { m.channel() <- struct{}{} }

// Unlock frees the mutex. It panics if the mutex is not locked.
func (m *Mutex) Unlock() {
	select {
	case <-m.channel():
	default:
		panic("longlock: unlock of an unlocked mutex")
	}
}
