// Background work that is correct in every order of goroutines.
package flaky

import (
	"fmt"
	"os"
	"sync"
	"time"
)

var fixed = os.Getenv("FIXED") == "1"

type metrics struct {
	countsMutex, logMutex sync.Mutex
	counts                [3]int
	log                   []string
	workers               sync.WaitGroup
}

func (m *metrics) harmlessWork(id int) {
	defer m.workers.Done()
	for step := 0; step < 8; step++ {
		m.countsMutex.Lock()
		m.counts[id]++
		m.countsMutex.Unlock()
		m.logMutex.Lock()
		m.log = append(m.log, fmt.Sprint("step ", step))
		m.logMutex.Unlock()
		if step%4 == 3 {
			time.Sleep(100 * time.Microsecond)
		}
	}
}

func (m *metrics) harmlessSpawn() {
	for id := range m.counts {
		m.workers.Add(1)
		go m.harmlessWork(id)
	}
}

func (m *metrics) harmlessJoin() { m.workers.Wait() }

// One batch of goroutines runs before the test, and a second one beside it.
func harmlessStart() *metrics {
	m := &metrics{}
	m.harmlessSpawn()
	m.harmlessJoin()
	m.harmlessSpawn()
	return m
}
