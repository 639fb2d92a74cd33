package dofn

import "github.com/millrace/millrace/model"

type timer struct {
	declarationIndex        int // index of the timer's declaration in Layout.Timers
	tag                     string
	at                      model.Timestamp
	outputTimestamp         model.Timestamp // output timestamp; a lower bound unless hasFixedOutputTimestamp is set
	hasFixedOutputTimestamp bool
	holdSeq                 uint32 // sequence number of the timer's watermark hold; 0 if none
}

type timerID struct {
	declarationIndex int
	tag              string
}

func (t *timer) before(o *timer) bool {
	switch {
	case t.at != o.at:
		return t.at < o.at
	case t.declarationIndex != o.declarationIndex:
		return t.declarationIndex < o.declarationIndex
	}
	return t.tag < o.tag
}

// A timerHeap holds the timers of one key, window and clock, ordered by time, declaration index and tag. Setting a
// timer again replaces it.
type timerHeap struct {
	items []timer
	index map[timerID]int // position in items; nil for small heaps
}

// maxTimersWithoutIndex is the largest heap that is searched linearly, without an index.
const maxTimersWithoutIndex = 8

func (h *timerHeap) find(cell int, tag string) int {
	if h.index != nil {
		if i, ok := h.index[timerID{cell, tag}]; ok {
			return i
		}
		return -1
	}
	for i := range h.items {
		if t := &h.items[i]; t.declarationIndex == cell && t.tag == tag {
			return i
		}
	}
	return -1
}

func (h *timerHeap) earliestTime() model.Timestamp {
	if len(h.items) == 0 {
		return never
	}
	return h.items[0].at
}

// popDue removes and returns the earliest timer, if it fires at or before the given time.
func (h *timerHeap) popDue(now model.Timestamp) (timer, bool) {
	if h.earliestTime() > now {
		return timer{}, false
	}
	return h.remove(0), true
}

// set adds t. The caller must first remove any previous setting of the same timer.
func (h *timerHeap) set(t timer) {
	h.items = append(h.items, t)
	last := len(h.items) - 1
	switch {
	case h.index != nil:
		h.index[timerID{t.declarationIndex, t.tag}] = last
	case len(h.items) > maxTimersWithoutIndex:
		h.index = make(map[timerID]int, 2*len(h.items))
		for i := range h.items {
			h.index[timerID{h.items[i].declarationIndex, h.items[i].tag}] = i
		}
	}
	h.up(last)
}

// remove removes and returns the i'th timer.
func (h *timerHeap) remove(i int) timer {
	t := h.items[i]
	last := len(h.items) - 1
	if i < last {
		h.swap(i, last)
	}
	h.items[last] = timer{}
	h.items = h.items[:last]
	if h.index != nil {
		delete(h.index, timerID{t.declarationIndex, t.tag})
		if last == 0 {
			h.index = nil
		}
	}
	if i < last {
		h.down(i)
		h.up(i)
	}
	return t
}

func (h *timerHeap) swap(i, j int) {
	a, b := &h.items[i], &h.items[j]
	*a, *b = *b, *a
	if h.index != nil {
		h.index[timerID{a.declarationIndex, a.tag}] = i
		h.index[timerID{b.declarationIndex, b.tag}] = j
	}
}

func (h *timerHeap) up(i int) {
	for i > 0 {
		parent := (i - 1) / 2
		if !h.items[i].before(&h.items[parent]) {
			return
		}
		h.swap(i, parent)
		i = parent
	}
}

func (h *timerHeap) down(i int) {
	for {
		c := 2*i + 1
		if c >= len(h.items) {
			return
		}
		if c+1 < len(h.items) && h.items[c+1].before(&h.items[c]) {
			c++
		}
		if !h.items[c].before(&h.items[i]) {
			return
		}
		h.swap(i, c)
		i = c
	}
}

func (h *timerHeap) latestTime() model.Timestamp {
	last := model.MinTimestamp
	for i := range h.items {
		last = max(last, h.items[i].at)
	}
	return last
}

// emptyHeap returns an empty heap that reuses h's memory.
func (h timerHeap) emptyHeap() timerHeap {
	if cap(h.items) > 8*maxTimersWithoutIndex {
		return timerHeap{}
	}
	clear(h.items)
	return timerHeap{items: h.items[:0]}
}
