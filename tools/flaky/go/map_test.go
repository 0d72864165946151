// The test expects the keys of a map in the order of their insertion.
package flaky

import (
	"sort"
	"strings"
	"testing"
)

func encodeLabels(labels map[string]string) string {
	var pairs []string
	for key, value := range labels { // guilty
		pairs = append(pairs, key+"="+value)
	}
	if fixed {
		sort.Strings(pairs)
	}
	return strings.Join(pairs, ",")
}

func TestLabels(t *testing.T) {
	defer harmlessStart().harmlessJoin()
	got := encodeLabels(map[string]string{"app": "shop", "zone": "west"})
	if got != "app=shop,zone=west" {
		t.Fatalf("the labels are %q", got)
	}
}
