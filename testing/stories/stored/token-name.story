# No token opens a new device with the name of its own, until the owner extends a reader token.
add_device site=acme device=truck kind=private
send site=acme device=truck stream=air degrees=-4 form=http
new_token site=acme name=reader1 device=truck until=never by=acme
new_query_token site=acme name=query1 device=truck by=acme
remove_device site=acme device=truck by=acme
add_device site=acme device=truck kind=private inherit=no
send site=acme device=truck stream=air degrees=-18 form=http
read site=acme stream=truck/air
remove_device site=acme device=truck by=acme
add_device site=acme device=truck kind=private inherit=yes
send site=acme device=truck stream=air degrees=-18 form=mqtt
read site=acme stream=truck/air
