package config

import "github.com/understudy-mq/understudy/cmd/internal/site/witness"

func (c Config) checkWitness(f *Faults) {
	if (c.WitnessTLSCert == "") != (c.WitnessTLSKey == "") {
		f.add("witness-tls-cert", "must be set together with --witness-tls-key")
	}
	if c.Witness == "" {
		if c.WitnessTokenFile+c.WitnessTLSCert+c.WitnessTLSCA != "" {
			f.add("witness", "is required by --witness-token-file and the --witness-tls settings")
		}
	} else if err := witness.CheckURL(c.Witness); err != nil {
		f.add("witness", "%v", err)
	}
}
