# A subscription buys the readings since its start, whatever times the sensor states.
add_device site=acme device=truck kind=private
send site=acme device=truck stream=air degrees=-18 form=http
sell site=acme device=truck by=acme
buy_subscription site=acme device=truck
