#!/bin/sh
# Plays a scenario with kcat: kcat.sh SERVERS TOPIC one|member|load [ARGUMENTS]. All but load log in. See clients_test.go.
servers=$1 topic=$2 scenario=$3 group=$4
if [ "$scenario" = load ]; then
	shift 4
	for from; do kcat -b "$servers" -C -t "$topic" -p 0 -o "$from" -e -q -f "$from %o %k %S\n" || exit; done
	exit
fi
set -- kcat -b "$1" -X security.protocol=SASL_SSL -X sasl.mechanism=SCRAM-SHA-512 \
	-X "sasl.username=$LOGIN_USER" -X "sasl.password=$LOGIN_PASSWORD" -X "ssl.ca.location=$LOGIN_CA"
if [ "$scenario" = member ]; then
	exec "$@" -X auto.offset.reset=earliest -q -u -f 'record %o\n' -G "$group" "$topic"
fi
echo v | "$@" -X message.timeout.ms=30000 -P -t "$topic" -k k && echo ok
