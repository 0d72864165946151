// A pool looks for a connection under the read lock, and does not look again under the write lock.
package flaky

import (
	"sync"
	"testing"
)

type pool struct {
	mutex       sync.RWMutex
	connections map[string]int
	dialed      int
}

func (p *pool) connect(address string) int {
	p.mutex.RLock()
	id, ok := p.connections[address] // guilty
	p.mutex.RUnlock()                // guilty
	if ok {                          // guilty
		return id
	}
	p.mutex.Lock() // guilty
	defer p.mutex.Unlock()
	if !fixed || p.connections[address] == 0 {
		p.dialed++                        // guilty
		p.connections[address] = p.dialed // guilty
	}
	return p.connections[address]
}

func TestConnectionIsShared(t *testing.T) {
	defer harmlessStart().harmlessJoin()
	p, ids := &pool{connections: map[string]int{}}, make(chan int)
	for i := 0; i < 2; i++ {
		go func() { ids <- p.connect("db") }()
	}
	if first, second := <-ids, <-ids; first != second {
		t.Fatalf("the clients have the connections %d and %d", first, second)
	}
}
