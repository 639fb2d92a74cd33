package sinkwriter

import "testing"

// Within an update, a retraction is replaced only by a new element that follows it. "+a" is a new element with key a.
func TestRetractionIsReplacedByALaterElement(t *testing.T) {
	for _, c := range []struct {
		update []string
		i      int
		want   bool
	}{
		{[]string{"-a"}, 0, false},
		{[]string{"-a", "+a"}, 0, true},
		{[]string{"+a", "-a"}, 1, false},
		{[]string{"-a", "+b"}, 0, false},
		{[]string{"-a", "+b", "+a"}, 0, true},
		{[]string{"+b", "+a", "-a"}, 2, false},
		{[]string{"+a", "-a", "+a", "-a"}, 1, true},
		{[]string{"+a", "-a", "+a", "-a"}, 3, false},
	} {
		var k atomicUpdateKeys
		for _, e := range c.update {
			k.add(append(k.bytes, e[1]), e[0] == '-')
		}
		k.finish()
		if got := k.isReplaced(c.i); got != c.want {
			t.Errorf("%v: element %d is replaced: %t, want %t", c.update, c.i, got, c.want)
		}
	}
}
