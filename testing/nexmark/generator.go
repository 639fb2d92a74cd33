package nexmark

// Shape of the stream. A cycle is CycleLength events: one person, then
// AuctionsPerCycle auctions, then bids.
const (
	CycleLength      = 50
	AuctionsPerCycle = 3
	EventsPerMilli   = 10 // event time advances 1 ms after this many events

	firstID = 1000 // ids of persons and of auctions start here

	// Popularity is skewed. A fraction of the references to persons and auctions use one hot ID, the latest multiple of
	// hotIDInterval. The other references are spread evenly over recent IDs.
	hotIDInterval  = 100
	recentPersons  = 1000
	recentAuctions = 100
)

var (
	personNames    = [8]string{"Peter Smith", "Kate Walton", "Luke Abrams", "Sarah Shultz", "Vicky Noris", "Saul Jones", "Deiter Spencer", "Julie White"}
	usStates       = [8]string{"AZ", "CA", "ID", "OR", "WA", "WY", "NY", "TX"}
	channels       = [4]string{"Google", "Facebook", "Baidu", "Apple"}
	paddingStrings = [8]string{
		"abcdefghijklmnopqrstuvwxyzabcdefghijkl00",
		"abcdefghijklmnopqrstuvwxyzabcdefghijkl01",
		"abcdefghijklmnopqrstuvwxyzabcdefghijkl02",
		"abcdefghijklmnopqrstuvwxyzabcdefghijkl03",
		"abcdefghijklmnopqrstuvwxyzabcdefghijkl04",
		"abcdefghijklmnopqrstuvwxyzabcdefghijkl05",
		"abcdefghijklmnopqrstuvwxyzabcdefghijkl06",
		"abcdefghijklmnopqrstuvwxyzabcdefghijkl07",
	}
)

// TimeAt returns the event time of event i, in milliseconds. It never decreases
// with i.
func TimeAt(i int64) int64 { return i / EventsPerMilli }

// At sets *e to event i of the stream, for i >= 0, overwriting all fields. It is stateless, does not allocate and is
// safe for concurrent use.
//
// The random bits of event i are splitmix64(i), and each choice uses different bits. A bid also uses a second round
// of splitmix64.
func At(i int64, e *Event) {
	cycle, offset := i/CycleLength, i%CycleLength
	r := splitMix64(uint64(i))
	e.Time = TimeAt(i)
	switch {
	case offset == 0:
		e.Kind = Person
		e.ID = firstID + cycle
		e.Ref, e.Price = 0, 0
		e.S1, e.S2 = personNames[r&7], usStates[(r>>3)&7]
	case offset <= AuctionsPerCycle:
		e.Kind = Auction
		e.ID = firstID + cycle*AuctionsPerCycle + offset - 1
		if r%4 != 0 {
			e.Ref = hotID(cycle)
		} else {
			e.Ref = recentID(cycle, recentPersons, r>>8)
		}
		e.Price = int64((r>>20)%10_000) + 1
		e.S1, e.S2 = personNames[(r>>40)&7], paddingStrings[(r>>44)&7]
	default:
		e.Kind = Bid
		lastAuction := cycle*AuctionsPerCycle + AuctionsPerCycle - 1
		if r%2 != 0 {
			e.ID = hotID(lastAuction)
		} else {
			e.ID = recentID(lastAuction, recentAuctions, r>>8)
		}
		r2 := splitMix64(r)
		if r2%4 != 0 {
			e.Ref = hotID(cycle)
		} else {
			e.Ref = recentID(cycle, recentPersons, r2>>8)
		}
		e.Price = int64((r2>>24)%100_000_000) + 1
		e.S1, e.S2 = channels[(r>>40)&3], paddingStrings[(r>>44)&7]
	}
}

// hotID returns the currently popular person or auction ID. The last argument is the zero-based index of the latest ID.
func hotID(last int64) int64 { return firstID + last/hotIDInterval*hotIDInterval }

// recentID returns a random ID from the most recent ones. The first argument is the zero-based index of the latest ID.
// The second is the number of recent IDs to choose from, if that many exist.
func recentID(last, span int64, random uint64) int64 {
	n := min(last, span-1) + 1
	return firstID + last - int64(random%uint64(n))
}

// splitMix64 returns the first output of the SplitMix64 random number generator seeded with x.
func splitMix64(x uint64) uint64 {
	x += 0x9E3779B97F4A7C15
	x = (x ^ (x >> 30)) * 0xBF58476D1CE4E5B9
	x = (x ^ (x >> 27)) * 0x94D049BB133111EB
	return x ^ (x >> 31)
}
