// Does with go-redis what failover.js does. Its connections are short-lived, and each new one
// begins with a question for the master.
package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	redis "gopkg.in/redis.v5"
)

func main() {
	var given struct {
		Library string
		Ports   []int
		Plain   bool
	}
	if err := json.Unmarshal([]byte(os.Args[1]), &given); err != nil {
		panic(err)
	}
	options := redis.FailoverOptions{MasterName: "tally", IdleTimeout: time.Millisecond}
	for _, port := range given.Ports {
		options.SentinelAddrs = append(options.SentinelAddrs, fmt.Sprint("127.0.0.1:", port))
	}
	client := redis.NewFailoverClient(&options)
	var stopping atomic.Bool
	var callers sync.WaitGroup
	count := func(caller int) {
		defer callers.Done()
		for number := 0; !stopping.Load(); number++ {
			words := []any{"TALLY.INCRBY", given.Library, 1, "ONCE", fmt.Sprint(caller, "-", number)}
			if given.Plain {
				words = []any{"INCR", given.Library}
			}
			command := redis.NewIntCmd(words...)
			for client.Process(command) != nil {
				time.Sleep(20 * time.Millisecond)
				command = redis.NewIntCmd(words...)
			}
			fmt.Println(command.Val())
			time.Sleep(2 * time.Millisecond)
		}
	}
	for caller := 0; caller < 4; caller++ {
		callers.Add(1)
		go count(caller)
	}
	io.Copy(io.Discard, os.Stdin)
	stopping.Store(true)
	callers.Wait()
}
