# Callers without a credential learn no name, and tokens from outside need TLS.
add_phone site=acme
add_device site=acme device=truck kind=private
new_token site=acme name=reader1 device=truck until=never by=acme
look_around site=acme
send_from_outside site=acme form=http
send_from_outside site=acme form=influx
send_from_outside site=acme form=mqtt
