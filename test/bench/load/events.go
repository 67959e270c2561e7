package main

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"sync"
)

// events are the remainders of messages after messageHead. They describe orders, with the random IDs, numbers and repeated
// field names of real events. There are too many for a server to compress one against its repetition.
var events = sync.OnceValue(func() [][]byte {
	const poolBytes = 32 << 20
	random, words := rand.New(rand.NewPCG(3, 4)), bytes.Fields(text)
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	pool, length := make([][]byte, poolBytes / *size), *size-len(fmt.Sprintf(messageHead, 0, 0, 0))-len(messageEnd)
	for i := range pool {
		event := fmt.Appendf(nil, `%016x%016x","type":"order.%s","customer":%d,"channel":%q,"lines":[`,
			random.Uint64(), random.Uint64(), pick("placed", "paid", "shipped"), random.IntN(1e6), pick("web", "app", "store"))
		for separator := ""; ; separator = "," {
			line := fmt.Sprintf(`%s{"id":"%012x","sku":"A-%05d","title":%q,"quantity":%d,"price":{"cents":%d,"currency":%q},"stock":%q}`,
				separator, random.Uint64N(1<<48), random.IntN(1e5), bytes.Join(words[random.IntN(len(words)-3):][:3], []byte(" ")),
				1+random.IntN(5), random.IntN(30_000), pick("EUR", "GBP", "USD"), pick("available", "reserved", "ordered"))
			if len(event)+len(line) > length*7/8 {
				break
			}
			event = append(event, line...)
		}
		event = append(event, `],"comment":"`...)
		pool[i] = append(event, text[random.IntN(len(text)-length):][:length-len(event)]...)
	}
	return pool
})
