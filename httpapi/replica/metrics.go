package replica

import (
	"github.com/prometheus/client_golang/prometheus"
)

type metrics struct {
	ttlRenewals                        prometheus.Counter
	producerDuplicates, producerFenced prometheus.Counter
}

func newMetrics(r prometheus.Registerer) metrics {
	counter := func(name, help string) prometheus.Counter {
		c := prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
		r.MustRegister(c)
		return c
	}
	return metrics{
		ttlRenewals: counter("mainstem_http_ttl_renewals_total",
			"Commands that renew the TTL of a stream after reads."),
		producerDuplicates: counter("mainstem_producer_duplicates_total",
			"Appends with producer headers or message IDs that were already stored and were ignored."),
		producerFenced: counter("mainstem_producer_fences_total",
			"Appends of producers that were rejected because of an old epoch."),
	}
}
