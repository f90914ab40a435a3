# A sold device keeps its name after its removal, and returns with its sale.
# A subscription buys the readings since its start, whatever times the sensor states.
# A buyer pays once, from two folders.
add_device site=acme device=truck kind=private
send site=acme device=truck stream=wall degrees=-4 form=http
sell site=acme device=truck by=acme
change_sale site=acme device=truck by=acme reset=omitted price=omitted title=given
buy site=acme stream=truck/wall by=visitor folder=.
buy_subscription site=acme device=truck
remove_device site=acme device=truck by=acme
add_device site=acme device=truck kind=private inherit=given
send site=acme device=truck stream=wall degrees=-18 form=http
change_sale site=acme device=truck by=acme reset=given price=given title=omitted
buy site=acme stream=truck/wall by=visitor folder=home
