# A sale leaves out a new device with the name of a sold one, until the owner extends the sale.
# A subscription buys the readings since its start, whatever times the sensor states.
add_device site=acme device=truck kind=private
send site=acme device=truck stream=wall degrees=-4 form=http
sell site=acme device=truck by=acme
buy_subscription site=acme device=truck
remove_device site=acme device=truck by=acme
add_device site=acme device=truck kind=private inherit=no
send site=acme device=truck stream=air degrees=-18 form=http
read site=acme stream=truck/air
remove_device site=acme device=truck by=acme
add_device site=acme device=truck kind=private inherit=yes
send site=acme device=truck stream=wall degrees=-18 form=http
buy site=acme stream=truck/wall by=visitor
