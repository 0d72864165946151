// A constructor starts its goroutine before it has set all fields.
package flaky

import (
	"sync/atomic"
	"testing"
)

type server struct {
	name     atomic.Value
	greeting chan string
}

func (s *server) greet() {
	name, _ := s.name.Load().(string) // guilty
	s.greeting <- "hello from " + name
}

func newServer(name string) *server {
	s := &server{greeting: make(chan string)}
	if fixed {
		s.name.Store(name)
		go s.greet()
		return s
	}
	go s.greet()       // guilty
	s.name.Store(name) // guilty
	return s
}

func TestGreeting(t *testing.T) {
	defer harmlessStart().harmlessJoin()
	if got := <-newServer("alpha").greeting; got != "hello from alpha" {
		t.Fatalf("the greeting is %q", got)
	}
}
