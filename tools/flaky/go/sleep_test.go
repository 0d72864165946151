// The test trusts that a file is written within 5 ms.
package flaky

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func save(path, text string, done chan<- error) { // guilty
	err := os.WriteFile(path, []byte(text), 0o644) // guilty
	done <- err
}

func TestSave(t *testing.T) {
	defer harmlessStart().harmlessJoin()
	path, done := filepath.Join(t.TempDir(), "note.txt"), make(chan error, 1)
	go save(path, "remember", done) // guilty
	if fixed {
		<-done
	} else {
		time.Sleep(5 * time.Millisecond) // guilty
	}
	saved, _ := os.ReadFile(path) // guilty
	if string(saved) != "remember" {
		t.Fatalf("the file has %q", saved)
	}
}
