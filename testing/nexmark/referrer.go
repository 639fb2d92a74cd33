package nexmark

import (
	"fmt"
	"slices"
	"sync"
)

const numMinorChannels = 10_000

// Referrer returns a bid's referring channel and URL. Half of the bids use the large channel named in their S1 field.
// The other bids use one of 10,000 small channels, 90% of which have a channel_id in their URL.
//
// The result is derived from the bid's price and S1, so queries that need no URL do not pay for one. Only the first
// call allocates.
func Referrer(bid *Event) (channel, url string) {
	r := splitMix64(uint64(bid.Price))
	n := int(r >> 1 % numMinorChannels)
	if large := slices.Index(channels[:], bid.S1); r%2 == 0 && large >= 0 {
		n = numMinorChannels + large
	}
	found := &referrers()[n]
	return found.channel, found.url
}

type referrer struct{ channel, url string }

// referrers lists the small channels, followed by the large ones.
var referrers = sync.OnceValue(func() []referrer {
	list := make([]referrer, numMinorChannels+len(channels))
	for n := range list {
		r := splitMix64(uint64(n))
		url := fmt.Sprintf("https://www.example.com/%05x/%05x/%05x/item.htm?query=1", r&0xfffff, r>>20&0xfffff, r>>40&0xfffff)
		switch {
		case n >= numMinorChannels:
			list[n] = referrer{channels[n-numMinorChannels], url}
		case n%10 == 0:
			list[n] = referrer{fmt.Sprint("channel-", n), url}
		default:
			list[n] = referrer{fmt.Sprint("channel-", n), fmt.Sprint(url, "&channel_id=", 7*n)}
		}
	}
	return list
})
